// Package contract is what every member program has in common; bench/contract.mjs says what is read and printed, this is the same
// for Go.
package contract

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"
)

// paceInterval is how often a run with a rate sends what is due.
const paceInterval = 5 * time.Millisecond

// headBytes is `[u32 run][u32 number][f64 sent at]`; zeros follow, up to the size that was asked for.
const headBytes = 16

// Main runs a member by the program's arguments, `PORT [JOIN_PORT ...]`, and ends the process.
func Main(member func(port int, join []int) error) {
	var ports []int
	for _, text := range os.Args[1:] {
		ports = append(ports, Count(text))
	}
	if len(ports) == 0 {
		End(fmt.Errorf("usage: PORT [JOIN_PORT ...]"))
	}
	End(member(ports[0], ports[1:]))
}

// Count reads a positive number or ends the process.
func Count(text string) int {
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 {
		End(fmt.Errorf("%q is no positive number", text))
	}
	return n
}

// End ends the process, with an error when there is one.
func End(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// Address is where the member with that port listens.
func Address(port int) string {
	return fmt.Sprintf("127.0.0.1:%d", port)
}

// Addresses are those of several ports.
func Addresses(ports []int) []string {
	var all []string
	for _, port := range ports {
		all = append(all, Address(port))
	}
	return all
}

// Say prints one line of JSON.
func Say(line map[string]any) {
	out, err := json.Marshal(line)
	if err != nil {
		panic(err)
	}
	fmt.Println(string(out))
}

func nowMs() float64 {
	return float64(time.Now().UnixNano()) / 1e6
}

// Up says that another member is taken for alive.
func Up(id string) { Say(map[string]any{"event": "up", "id": id, "atMs": nowMs()}) }

// Down says that another member has been given up.
func Down(id string) { Say(map[string]any{"event": "down", "id": id, "atMs": nowMs()}) }

// Tally counts what arrives, one run at a time.
type Tally struct {
	mutex     sync.Mutex
	run       uint32
	seen      map[uint32]bool
	latencies []float64
}

// Take notes one message; it tells whether it was new.
func (t *Tally) Take(message []byte) bool {
	if len(message) < headBytes {
		return false
	}
	run := binary.BigEndian.Uint32(message)
	number := binary.BigEndian.Uint32(message[4:])
	sentMs := math.Float64frombits(binary.BigEndian.Uint64(message[8:]))
	t.mutex.Lock()
	defer t.mutex.Unlock()
	t.start(run)
	if t.seen[number] {
		return false
	}
	t.seen[number] = true
	t.latencies = append(t.latencies, nowMs()-sentMs)
	return true
}

func (t *Tally) start(run uint32) {
	if run == t.run && t.seen != nil {
		return
	}
	t.run, t.seen, t.latencies = run, map[uint32]bool{}, nil
}

func (t *Tally) heard(run uint32) map[string]any {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	t.start(run)
	sorted := slices.Sorted(slices.Values(t.latencies))
	line := map[string]any{"event": "heard", "messages": len(sorted)}
	if n := len(sorted); n > 0 {
		line["p50Ms"] = sorted[(n-1)/2]
	}
	return line
}

type command struct {
	Cmd       string
	Run       uint32
	Seconds   float64
	PerSecond float64
	Bytes     int
}

// Serve says that the program runs and answers commands until standard input ends.
func Serve(id string, t *Tally, send func(message []byte)) error {
	Say(map[string]any{"event": "started", "id": id})
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		var c command
		if err := json.Unmarshal(lines.Bytes(), &c); err != nil {
			return err
		}
		switch c.Cmd {
		case "send":
			go sendAll(c, send)
		case "heard":
			Say(t.heard(c.Run))
		}
	}
	return lines.Err()
}

func sendAll(c command, send func(message []byte)) {
	from := time.Now()
	number := uint32(0)
	one := func() {
		message := make([]byte, c.Bytes)
		binary.BigEndian.PutUint32(message, c.Run)
		binary.BigEndian.PutUint32(message[4:], number)
		binary.BigEndian.PutUint64(message[8:], math.Float64bits(nowMs()))
		number++
		send(message)
	}
	for float64(number) < c.Seconds*c.PerSecond {
		for float64(number) < min(c.Seconds, time.Since(from).Seconds())*c.PerSecond {
			one()
		}
		time.Sleep(paceInterval)
	}
	Say(map[string]any{"event": "sent", "messages": number})
}
