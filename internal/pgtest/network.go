package pgtest

import (
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// Silence is how a connection goes silent. From then on it carries nothing, and neither end sees it closed.
type Silence int

// The moments at which a connection can go silent.
const (
	NoSilence     Silence = iota
	BeforeRequest         // the server gets nothing
	WithinRequest         // the server gets all but the last byte, so its idle time-out is not running
	BeforeAnswer          // the server does the work
)

// Network is a proxy on the loopback that counts, delays and silences round trips. It reads no protocol and so
// carries TLS too. Set its fields before Start.
type Network struct {
	// Latency is added to each round trip.
	Latency time.Duration
	// OnRequest is called when a client begins a round trip, on the goroutine of that connection.
	OnRequest func() Silence

	// Trips counts answered requests and TCP handshakes, Connections the handshakes alone.
	Trips, Connections atomic.Int64
}

// Start listens until the test ends, and returns the port.
func (n *Network) Start(t testing.TB, c *Cluster) int {
	t.Helper()
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			running.Go(func() { n.carry(client, c.Port(), t.Context().Done()) })
		}
	})
	t.Cleanup(func() {
		_ = listener.Close()
		running.Wait()
	})
	return listener.Addr().(*net.TCPAddr).Port
}

func (n *Network) carry(client net.Conn, port int, over <-chan struct{}) {
	var both sync.WaitGroup
	defer both.Wait()
	defer func() { _ = client.Close() }()
	n.Connections.Add(1)
	n.Trips.Add(1)
	time.Sleep(n.Latency)
	server, err := net.Dial("tcp", "127.0.0.1:"+strconv.Itoa(port))
	if err != nil {
		return
	}
	defer func() { _ = server.Close() }()
	var asking, silent atomic.Bool
	both.Go(func() {
		relay(client, server, &silent, func(data []byte) []byte {
			if asking.Swap(true) {
				return data
			}
			time.Sleep(n.Latency)
			if n.OnRequest == nil {
				return data
			}
			fate := n.OnRequest()
			silent.Store(fate != NoSilence)
			return data[:[]int{NoSilence: len(data), BeforeRequest: 0, WithinRequest: len(data) - 1, BeforeAnswer: len(data)}[fate]]
		})
	})
	both.Go(func() {
		relay(server, client, &silent, func(data []byte) []byte {
			if asking.Swap(false) {
				n.Trips.Add(1)
			}
			return data
		})
	})
	<-over
}

// relay passes on what filter leaves of the bytes, and their end, until the connection is silent.
func relay(from, to net.Conn, silent *atomic.Bool, filter func([]byte) []byte) {
	buffer := make([]byte, 64<<10)
	for {
		size, err := from.Read(buffer)
		if silent.Load() {
			return
		}
		if err == nil {
			_, err = to.Write(filter(buffer[:size]))
		}
		if err != nil {
			_ = to.Close()
			return
		}
	}
}
