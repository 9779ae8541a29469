package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/fleet/board"
	"github.com/loopx-project/loopx-migrate/internal/fleet/control"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
)

func (e *env) serveCommand() *cli.Command {
	return &cli.Command{
		Name: "serve", Usage: "release waves and serve the web page",
		Description: "Run it as an operator. People sign in to the page with their own roles of the database, which has to ask for their passwords: " +
			"give --database a host name. Several servers may run at once. Without one, no wave begins.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "listen", Value: "127.0.0.1:8520", Usage: "the `ADDRESS` of the page; one that other hosts can reach needs TLS"},
			&cli.StringFlag{Name: "tls-cert", Usage: "`FILE` with the certificate of the page"},
			&cli.StringFlag{Name: "tls-key", Usage: "`FILE` with its key"},
		},
		Action: e.withLedger(e.serve),
	}
}

func (e *env) serve(ctx context.Context, c *cli.Context, l *ledger.Ledger) error {
	if me, err := l.Me(ctx); err != nil {
		return err
	} else if !me.Operator {
		return failure.Refuse(failure.KindRefused, "permission_denied", "%s is no operator, and only those can let a wave begin; grant it loopx_fleet_operator, or serve as another role", me.Name)
	}
	settings, err := loadTLSConfig(c.String("tls-cert"), c.String("tls-key"))
	if err != nil {
		return err
	}
	address := c.String("listen")
	if settings == nil && !isLoopbackAddress(address) {
		return failure.Refuse(failure.KindUsage, "tls_required", "other hosts can reach %s, and passwords would travel there in clear text; give --tls-cert and --tls-key, or an address such as 127.0.0.1:8520", address)
	}
	listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", address)
	if err != nil {
		return failure.Refuse(failure.KindRefused, "address_refused", "the page cannot be served at %s: %v", address, err)
	}
	scheme := "http"
	if settings != nil {
		scheme, listener = "https", tls.NewListener(listener, settings)
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	log := l.Quiet(ctx, slog.New(slog.NewTextHandler(e.stderr, nil)))
	handler, err := board.New(ctx, l, log, settings != nil)
	if err != nil {
		return errors.Join(err, listener.Close())
	}
	if _, err := fmt.Fprintf(e.stdout, "The page is at %s://%s\n", scheme, listener.Addr()); err != nil {
		return errors.Join(err, listener.Close())
	}
	server := &http.Server{Handler: handler, ReadTimeout: 10 * time.Second, ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelWarn)}
	ended := make(chan error, 1)
	go func() {
		defer stop()
		ended <- server.Serve(listener)
	}()
	err = control.Run(ctx, l, log)
	stop()
	leave, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	if server.Shutdown(leave) != nil { // a slow client must not keep the program from exiting
		err = errors.Join(err, server.Close())
	}
	if served := <-ended; !errors.Is(served, http.ErrServerClosed) {
		err = errors.Join(err, served)
	}
	e.answer.sentence = "Stopped. No wave begins without a server."
	return err
}

// loadTLSConfig loads the certificate and its key. It returns nil if neither file is given.
func loadTLSConfig(cert, key string) (*tls.Config, error) {
	if cert == "" && key == "" {
		return nil, nil
	}
	pair, err := tls.LoadX509KeyPair(cert, key)
	if err != nil {
		return nil, failure.Refuse(failure.KindUsage, "certificate_unreadable", "--tls-cert and --tls-key do not hold a certificate and its key: %v", err)
	}
	return &tls.Config{Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12, NextProtos: []string{"h2", "http/1.1"}}, nil
}

// isLoopbackAddress reports whether only this host can reach an address.
func isLoopbackAddress(address string) bool {
	host, _, err := net.SplitHostPort(address)
	ip := net.ParseIP(host)
	return err == nil && (host == "localhost" || ip != nil && ip.IsLoopback())
}
