package main

// The library's leader election and its locks, and partitions to test them with.

import (
	"context"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/paularlott/gossip"
	"github.com/paularlott/gossip/leader"
	"github.com/paularlott/gossip/lock"
)

// cutOff holds the addresses on the other side of a partition.
var cutOff atomic.Pointer[[]string]

// dialUnlessCut gets no answer from an address that is cut off.
func dialUnlessCut(ctx context.Context, network, address string) (net.Conn, error) {
	if cut := cutOff.Load(); cut != nil && slices.Contains(*cut, address) {
		select {
		case <-ctx.Done():
		case <-time.After(2 * time.Second):
		}
		return nil, context.DeadlineExceeded
	}
	conn, err := (&net.Dialer{}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	// The library keeps no connection open whose socket it cannot see, so each packet passes the check above.
	return struct{ net.Conn }{conn}, nil
}

// runElection runs a command of this file, and reports whether it was one.
func (p *peer) runElection(c command) bool {
	switch c.Cmd {
	case "elect":
		p.elect(c)
	case "cut":
		cutOff.Store(&c.Addresses)
	case "leader":
		answer := map[string]any{"event": "ok"}
		if node := p.election.GetLeader(); node != nil {
			answer["id"] = node.ID.String()
		}
		p.answer(c.Ref, answer)
		return true
	case "forget":
		p.election.ForgetNode(p.cluster.GetNodeByIDString(c.To).ID)
	case "lock":
		go func() {
			_, err := p.locks.TryAcquire(c.Key, 30*time.Second)
			p.accept(c.Ref, err, "ERR_LOCK")
		}()
		return true
	default:
		return false
	}
	p.accept(c.Ref, nil, "")
	return true
}

// elect joins the library's leader election and prints its events.
func (p *peer) elect(c command) {
	config := leader.DefaultConfig()
	config.MinClusterSize = c.MinClusterSize
	config.MetadataCriteria = c.Criteria
	p.election = leader.NewLeaderElection(p.cluster, config)
	for event, name := range map[leader.EventType]string{
		leader.LeaderElectedEvent: "elected",
		leader.LeaderLostEvent:    "lost",
		leader.BecameLeaderEvent:  "became",
		leader.SteppedDownEvent:   "stepped-down",
	} {
		p.election.HandleEventFunc(event, func(_ leader.EventType, id gossip.NodeID) {
			p.emit(map[string]any{"event": "leader", "state": name, "id": id.String()})
		})
	}
	if c.Locks {
		p.locks = lock.NewPool(p.cluster, p.election, &lock.Config{MinTTL: time.Second, MaxTTL: 30 * time.Second})
	}
	p.election.Start()
	go p.reportLeading()
}

// reportLeading prints a "leads" event whenever it finds that this peer leads. The check lies between the two times.
func (p *peer) reportLeading() {
	for range time.Tick(20 * time.Millisecond) {
		before := time.Now().UnixMilli()
		if p.election.IsLeader() {
			data := map[string]any{"beforeMs": before, "afterMs": time.Now().UnixMilli(), "term": p.election.Term()}
			p.emit(map[string]any{"event": "leads", "data": data})
		}
	}
}
