package gateway

import (
	"context"
	"net"
	"sync"
	"time"
)

// The service's limits, besides those of every gateway.
const (
	maxStrangers          = 256 // connections that have shown no token
	maxStrangersOfAddress = 64
	maxHostConnections    = 128
	maxHostCalls          = maxCalls / 2 // so that one host cannot starve the others
)

// limitedListener closes connections beyond the limits before any handshake.
type limitedListener struct {
	net.Listener
	mu   sync.Mutex
	open map[string]int // by bucket
}

const strangers = "strangers"

// move takes a connection out of its buckets and puts it into others, unless one of those is full.
func (l *limitedListener) move(c *limitedConn, limits map[string]int) bool {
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
		if l.move(c, map[string]int{strangers: maxStrangers, "address " + address: maxStrangersOfAddress}) {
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

// belongsTo counts the connection as a host's from now on.
func (c *limitedConn) belongsTo(host string) bool {
	return c.listener.move(c, map[string]int{"host " + host: maxHostConnections})
}

func (c *limitedConn) Close() error {
	c.listener.move(c, nil)
	return c.Conn.Close()
}

// admit waits for one of the host's places and then for one of the gateway's.
func (s *server) admit(ctx context.Context, host string) (release func(), err error) {
	entry, _ := s.hostCalls.LoadOrStore(host, make(chan struct{}, maxHostCalls))
	own := entry.(chan struct{})
	timeout := time.NewTimer(s.Timeout / 2)
	defer timeout.Stop()
	take := func(places chan struct{}) bool {
		select {
		case places <- struct{}{}:
			return true
		case <-timeout.C:
		case <-ctx.Done():
		}
		return false
	}
	if !take(own) {
		return nil, errBusy
	}
	if !take(s.calls) {
		<-own
		return nil, errBusy
	}
	return func() { <-s.calls; <-own }, nil
}
