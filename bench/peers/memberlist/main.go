// Command memberlist is a member of hashicorp/memberlist with its defaults for a LAN. It has no broadcast of its own: messages ride on its gossip by
// its TransmitLimitedQueue, and whoever gets a new one passes it on, as its users (serf) do.
package main

import (
	"fmt"
	"io"

	"github.com/hashicorp/memberlist"
	"isogossip.test/bench/contract"
)

// riders puts messages on memberlist's gossip, and is told about its members.
type riders struct {
	queue memberlist.TransmitLimitedQueue
	heard contract.Tally
	self  string
}

type rider []byte

func (r rider) Invalidates(memberlist.Broadcast) bool { return false }
func (r rider) Message() []byte                       { return r }
func (r rider) Finished()                             {}

func (r *riders) NotifyMsg(message []byte) {
	if r.heard.Take(message) {
		r.queue.QueueBroadcast(rider(append([]byte(nil), message...)))
	}
}
func (r *riders) GetBroadcasts(overhead, limit int) [][]byte {
	return r.queue.GetBroadcasts(overhead, limit)
}
func (r *riders) NodeMeta(int) []byte           { return nil }
func (r *riders) LocalState(bool) []byte        { return nil }
func (r *riders) MergeRemoteState([]byte, bool) {}

func (r *riders) NotifyJoin(node *memberlist.Node) {
	if node.Name != r.self {
		contract.Up(node.Name)
	}
}
func (r *riders) NotifyLeave(node *memberlist.Node) { contract.Down(node.Name) }
func (r *riders) NotifyUpdate(*memberlist.Node)     {}

func main() { contract.Main(member) }

func member(port int, join []int) error {
	config := memberlist.DefaultLANConfig()
	// Names travel in each ping: short ones are to memberlist's advantage.
	config.Name = fmt.Sprintf("m%d", port)
	config.BindAddr, config.BindPort = "127.0.0.1", port
	config.AdvertiseAddr, config.AdvertisePort = "127.0.0.1", port
	config.LogOutput = io.Discard
	r := &riders{self: config.Name}
	config.Events, config.Delegate = r, r
	var list *memberlist.Memberlist
	r.queue.RetransmitMult = config.RetransmitMult
	r.queue.NumNodes = func() int {
		if list == nil {
			return 1
		}
		return list.NumMembers()
	}
	list, err := memberlist.Create(config)
	if err != nil {
		return err
	}
	if len(join) > 0 {
		if _, err := list.Join(contract.Addresses(join)); err != nil {
			return err
		}
	}
	return contract.Serve(config.Name, &r.heard, func(message []byte) {
		// Ignore our own broadcasts, which gossip brings back.
		r.heard.Take(message)
		r.queue.QueueBroadcast(rider(message))
	})
}
