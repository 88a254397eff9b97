// A member of the Go gossip library with its own defaults: UDP and TCP, nothing encrypted.
package main

import (
	"github.com/paularlott/gossip"
	"isogossip.test/bench/contract"
)

const messageType = gossip.UserMsg + 1

func member(port int, join []int) error {
	config := gossip.DefaultConfig()
	config.BindAddr = contract.Address(port)
	config.Transport = gossip.NewSocketTransport(config)
	cluster, err := gossip.NewCluster(config)
	if err != nil {
		return err
	}
	self := cluster.LocalNode().ID
	cluster.HandleNodeStateChangeFunc(func(node *gossip.Node, previous gossip.NodeState) {
		switch state := node.GetObservedState(); {
		case node.ID == self:
		case state == gossip.NodeDead:
			contract.Down(node.ID.String())
		case state == gossip.NodeAlive && previous != gossip.NodeSuspect:
			contract.Up(node.ID.String())
		}
	})
	var heard contract.Tally
	err = cluster.HandleFunc(messageType, func(_ *gossip.Node, packet *gossip.Packet) error {
		var message []byte
		if err := packet.Unmarshal(&message); err != nil {
			return err
		}
		heard.Take(message)
		return nil
	})
	if err != nil {
		return err
	}
	cluster.Start()
	if len(join) > 0 {
		if err := cluster.Join(contract.Addresses(join)); err != nil {
			return err
		}
	}
	return contract.Serve(self.String(), &heard, func(message []byte) {
		_ = cluster.Send(messageType, message)
	})
}
