package pgtest

import (
	"net"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"
)

// StartPasswordCollector imitates a server that asks for passwords in clear text, and then hangs up.
func StartPasswordCollector(t *testing.T) (port int, passwords chan string) {
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	passwords = make(chan string, 1000)
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			backend := pgproto3.NewBackend(client, client)
			first, _ := backend.ReceiveStartupMessage() // after any failure, no password arrives
			if _, asksForTLS := first.(*pgproto3.SSLRequest); asksForTLS {
				_, _ = client.Write([]byte("N"))
				_, _ = backend.ReceiveStartupMessage()
			}
			backend.Send(&pgproto3.AuthenticationCleartextPassword{})
			_ = backend.Flush()
			reply, _ := backend.Receive()
			if sent, is := reply.(*pgproto3.PasswordMessage); is {
				passwords <- sent.Password
			}
			_ = client.Close()
		}
	}()
	return listener.Addr().(*net.TCPAddr).Port, passwords
}
