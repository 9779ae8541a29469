package gateway

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"io"
	"net"
	"os"
	"strconv"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
)

// On Windows, Node.js cannot connect to a Unix socket. A gateway there listens on a loopback port, which every user
// can reach, and names it in a private file with two keys. The client sends its key first. The gateway answers with
// the other key, which shows that no other program has taken the port over.

const portSuffix = ".port"

type portFile struct {
	Port       int    `json:"port"`
	PID        int    `json:"pid"`
	ClientKey  string `json:"client_key"`
	GatewayKey string `json:"gateway_key"`
}

type portListener struct {
	net.Listener
	portFile
	path string
}

func listenLoopback(path string) (net.Listener, error) {
	listener, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	l := &portListener{listener, portFile{listener.Addr().(*net.TCPAddr).Port, os.Getpid(), rand.Text(), rand.Text()}, path}
	text, err := json.Marshal(l.portFile)
	if err == nil {
		err = atomicfile.Replace(path, 0o600, text)
	}
	if err != nil {
		return nil, errors.Join(err, listener.Close())
	}
	return l, nil
}

func (l *portListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return &portConn{conn, l.portFile}, err
}

func (l *portListener) Close() error {
	_ = os.Remove(l.path) // if this fails, the next exec removes the file
	return l.Listener.Close()
}

type portConn struct {
	net.Conn
	portFile
}

// authenticatePeer returns the user id of the process that connected.
func authenticatePeer(conn net.Conn) (int, error) {
	c, is := conn.(*portConn)
	if !is {
		return peerUser(conn)
	}
	if err := expectKey(c, c.ClientKey); err != nil {
		return 0, err
	}
	_, err := io.WriteString(c, c.GatewayKey)
	return os.Geteuid(), err
}

func expectKey(conn net.Conn, key string) error {
	got := make([]byte, len(key))
	if err := conn.SetReadDeadline(time.Now().Add(callTimeout)); err != nil {
		return err
	}
	if _, err := io.ReadFull(conn, got); err != nil {
		return err
	}
	if subtle.ConstantTimeCompare(got, []byte(key)) == 0 {
		return errors.New("the peer does not have the gateway's key")
	}
	return nil
}

var errGatewayExited = errors.New("the gateway has ended")

func dialLoopback(ctx context.Context, path string) (net.Conn, error) {
	var file portFile
	text, err := system.ReadAtMost(path, system.MaxMarker)
	if err != nil {
		return nil, err
	}
	if json.Unmarshal(text, &file) != nil || !system.Alive(file.PID) {
		return nil, errGatewayExited
	}
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp4", "127.0.0.1:"+strconv.Itoa(file.Port))
	if err != nil {
		return nil, err
	}
	if _, err = io.WriteString(conn, file.ClientKey); err == nil {
		err = expectKey(conn, file.GatewayKey)
	}
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return conn, nil
}
