package gateway

import (
	"context"
	"net"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority/canonical"
)

// The service's limits, besides those of every gateway.
const (
	maxUnauthenticated           = 256 // connections that have shown no token
	maxUnauthenticatedPerAddress = 64
	maxHostConnections           = 128
	maxHostCalls                 = maxCalls / 2 // so that one host cannot starve the others
	// A call needs several times its request's size in memory, so few large ones run at once.
	largeRequest  = 1 << 20
	maxLargeCalls = 2 // of these each host gets one
)

// limitedListener closes connections beyond the limits before any handshake.
type limitedListener struct {
	net.Listener
	mu   sync.Mutex
	open map[string]int // by bucket
}

const unauthenticatedBucket = "strangers"

// moveToBuckets takes a connection out of its buckets and puts it into others, unless one of those is full.
func (l *limitedListener) moveToBuckets(c *limitedConn, limits map[string]int) bool {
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
		if l.moveToBuckets(c, map[string]int{unauthenticatedBucket: maxUnauthenticated, "address " + address: maxUnauthenticatedPerAddress}) {
			return c, nil
		}
		_ = conn.Close() // nothing was read or written
	}
}

type limitedConn struct {
	net.Conn
	listener *limitedListener
	buckets  map[string]int // with their limits
	closed   bool
}

// assignToHost counts the connection as a host's from now on.
func (c *limitedConn) assignToHost(host string) bool {
	return c.listener.moveToBuckets(c, map[string]int{"host " + host: maxHostConnections})
}

func (c *limitedConn) Close() error {
	c.listener.moveToBuckets(c, nil)
	return c.Conn.Close()
}

// admitCall waits for a place among the host's calls and then among the gateway's. length is that of
// the request, or negative if it is unknown.
func (s *server) admitCall(ctx context.Context, host string, length int64) (release func(), err error) {
	needed := []chan struct{}{s.semaphore(host, maxHostCalls), s.calls}
	if length < 0 || length > largeRequest { // first, so that it keeps no small call waiting
		needed = append([]chan struct{}{s.semaphore("large "+host, 1), s.semaphore("large", maxLargeCalls)}, needed...)
	}
	return s.acquireSlots(ctx, needed...)
}

// admitPatch waits for a place if a commit's patch expands to a large state, which the size of its
// request did not show. These places are not those of large requests, which may be waiting for
// the Goal's lock that the caller holds.
func (s *server) admitPatch(ctx context.Context, head []byte, arguments canonical.Map) (release func(), err error) {
	if arguments[fieldPatch] == nil {
		return s.acquireSlots(ctx)
	}
	if _, err := decodePatch(head, arguments, largeRequest); err == nil {
		return s.acquireSlots(ctx)
	}
	return s.acquireSlots(ctx, s.semaphore("expanded", maxLargeCalls))
}

// semaphore returns the semaphore of that name, which has n places.
func (s *server) semaphore(name string, n int) chan struct{} {
	entry, _ := s.semaphores.LoadOrStore(name, make(chan struct{}, n))
	return entry.(chan struct{})
}

// acquireSlots takes one place of each semaphore in order, or none.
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
