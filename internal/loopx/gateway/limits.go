package gateway

import (
	"context"
	"net"
	"sync"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// Limits of the service, in addition to those in server.go that apply to every gateway.
const (
	maxUnauthenticated           = 256 // connections that have presented no token
	maxUnauthenticatedPerAddress = 64
	maxHostConnections           = 128
	maxHostCalls                 = maxCalls / 2 // so that one host cannot starve the others
	// A call needs several times its request's size in memory, so few large ones run at once.
	largeRequest  = 1 << 20
	maxLargeCalls = 2 // for all hosts together; at most one per host
)

// limitedListener closes connections beyond the limits before any handshake.
type limitedListener struct {
	net.Listener
	mu   sync.Mutex
	open map[string]int // the number of open connections in each bucket
}

const unauthenticatedBucket = "strangers"

// moveConnectionToBuckets counts a connection in the given buckets instead of its current ones. It returns false if
// one of the new buckets is full. Nil limits mark the connection as closed.
func (l *limitedListener) moveConnectionToBuckets(c *limitedConn, limits map[string]int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.closed {
		return false
	}
	for bucket, limit := range limits {
		if c.buckets[bucket] == 0 && l.open[bucket] >= limit {
			return false
		}
	}
	for bucket := range c.buckets {
		if l.open[bucket]--; l.open[bucket] == 0 {
			delete(l.open, bucket)
		}
	}
	for bucket := range limits {
		l.open[bucket]++
	}
	c.buckets, c.closed = limits, limits == nil
	return true
}

func (l *limitedListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		address, _, _ := net.SplitHostPort(conn.RemoteAddr().String())
		c := &limitedConn{Conn: conn, listener: l}
		if l.moveConnectionToBuckets(c, map[string]int{unauthenticatedBucket: maxUnauthenticated, "address " + address: maxUnauthenticatedPerAddress}) {
			return c, nil
		}
		_ = conn.Close() // nothing was read or written
	}
}

type limitedConn struct {
	net.Conn
	listener *limitedListener
	buckets  map[string]int // the buckets that count this connection, with their limits
	closed   bool
}

// assignToHost counts the connection against a host's limit from now on. It returns false if that limit is reached.
func (c *limitedConn) assignToHost(host string) bool {
	return c.listener.moveConnectionToBuckets(c, map[string]int{"host " + host: maxHostConnections})
}

func (c *limitedConn) Close() error {
	c.listener.moveConnectionToBuckets(c, nil)
	return c.Conn.Close()
}

// acquireSlotsForCall waits for a slot among the host's calls and then among the gateway's. length is the size of the
// request, or negative if it is unknown.
func (s *server) acquireSlotsForCall(ctx context.Context, host string, length int64) (release func(), err error) {
	needed := []chan struct{}{s.semaphore(host, maxHostCalls), s.calls}
	if length < 0 || length > largeRequest { // these slots come first, so that a waiting large call blocks no small one
		needed = append([]chan struct{}{s.semaphore("large "+host, 1), s.semaphore("large", maxLargeCalls)}, needed...)
	}
	return s.acquireSlots(ctx, needed...)
}

// acquireSlotForLargePatch waits for a slot if a commit's patch expands to a large state, which the size of the
// request did not show. These slots are separate from those of large requests, which may be waiting for the Goal's
// lock that the caller holds.
func (s *server) acquireSlotForLargePatch(ctx context.Context, head []byte, arguments canonical.Map) (release func(), err error) {
	if arguments[fieldPatch] == nil {
		return s.acquireSlots(ctx)
	}
	if _, err := decodePatch(head, arguments, largeRequest); err == nil {
		return s.acquireSlots(ctx)
	}
	return s.acquireSlots(ctx, s.semaphore("expanded", maxLargeCalls))
}

// semaphore returns the semaphore of that name, which has n slots.
func (s *server) semaphore(name string, n int) chan struct{} {
	entry, _ := s.semaphores.LoadOrStore(name, make(chan struct{}, n))
	return entry.(chan struct{})
}

// acquireSlots acquires one slot of each semaphore, in order. If it times out, it releases all of them.
func (s *server) acquireSlots(ctx context.Context, needed ...chan struct{}) (release func(), err error) {
	ctx, cancel := context.WithTimeout(ctx, s.Timeout/2)
	defer cancel()
	taken := 0
	release = func() {
		for _, places := range needed[:taken] {
			<-places
		}
	}
	for ; taken < len(needed); taken++ {
		select {
		case needed[taken] <- struct{}{}:
		case <-ctx.Done():
			release()
			return nil, errBusy
		}
	}
	return release, nil
}
