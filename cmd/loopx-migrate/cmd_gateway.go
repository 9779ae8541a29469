package main

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/loopx/hook"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
)

func (e *env) gatewayCommand() *command {
	return &command{
		Name:  "gateway",
		Usage: "serve Goals to local agents, and with --listen to other hosts",
		Description: "The gateway holds the database credential and serves the Goals that the\n" +
			"selectors of its runtime root name. Agents reach it with exec --socket, or\n" +
			"with the variables of --print-env. They load a hook that LoopX does not support.\n" +
			"With --listen it also serves invited hosts over TLS, from any store.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "socket", Usage: "listen at this `PATH` (default: ~/.local/state/loopx-migrate/gateway.sock)"},
			&cli.StringFlag{Name: "listen", Usage: "also serve invited hosts at this `HOST:PORT`; :7420 means every interface"},
			&cli.StringFlag{Name: "tls-cert", Usage: "with --listen: a PEM `FILE` to use instead of a self-signed certificate"},
			&cli.StringFlag{Name: "tls-key", Usage: "the private key of --tls-cert, a PEM `FILE`"},
			&cli.StringSliceFlag{Name: "allow-user", Usage: "also admit this `USER`, a name or a number; can be repeated"},
			&cli.BoolFlag{Name: "print-env", Usage: "install the hook for this user and print the variables that agents need"},
			&cli.BoolFlag{Name: "print-unit", Usage: "print a systemd unit for this command"},
			&cli.StringFlag{Name: "run-as", Usage: "with --print-unit: a system unit that runs as this `USER`"},
		},
		Action: e.newAction(e.gateway),

		IsService: true,
	}
}

func (e *env) gateway(ctx context.Context, c *cli.Context, g globals) (*output.Answer, error) {
	if err := gateway.Supported(); err != nil {
		return nil, err
	}
	hasHalfOfKeyPair := (c.String("tls-cert") == "") != (c.String("tls-key") == "")
	usesDefaultSocket := !c.IsSet("socket") && !c.IsSet("run-as")
	switch {
	case c.Bool("print-env") && (c.Bool("print-unit") || c.IsSet("allow-user")):
		return nil, usageError("flags_exclude", "--print-env goes with neither --print-unit nor --allow-user")
	case c.IsSet("listen") && (c.Bool("print-env") || !isListenAddress(c.String("listen"))):
		return nil, usageError("flag_value", "--listen takes HOST:PORT or :PORT, and does not go with --print-env")
	case hasHalfOfKeyPair, c.IsSet("tls-cert") && !c.IsSet("listen"):
		return nil, usageError("flag_without_effect", "--tls-cert and --tls-key go together, and with --listen")
	case c.IsSet("run-as") && !c.Bool("print-unit"):
		return nil, usageError("flag_without_effect", "--run-as goes with --print-unit only")
	case c.IsSet("allow-user") && usesDefaultSocket:
		return nil, usageError("flag_without_effect", "other users cannot reach the default socket; give --socket with --allow-user")
	case e.typed.Has("goal-id") || e.typed.Has("tenant"):
		return nil, usageError("flag_without_effect", "--goal-id and --tenant do not restrict the gateway: it serves all Goals of its runtime root")
	case c.Bool("print-env"):
		return e.gatewayEnvironment(c, g)
	}
	users, err := lookUpUserIDs(c.StringSlice("allow-user"))
	if err != nil {
		return nil, err
	}
	served, err := locate.Open(g.Choice, e.readSurroundings)
	if err != nil {
		return nil, err
	}
	if c.Bool("print-unit") {
		return e.gatewayUnit(c, g, served.Root)
	}
	e.progress.Mute() // a signal is the normal way to stop the gateway, so print no warning
	log := slog.New(slog.NewTextHandler(e.stderr, &slog.HandlerOptions{Level: min(g.logLevel, slog.LevelInfo)}))
	config := e.newGatewayConfig(g)
	config.Root = served.Root
	config.LoopX = g.loopx
	config.Users = users
	config.Log = log
	if err := serveGateway(ctx, c, config); err != nil {
		return nil, err
	}
	return &output.Answer{Status: output.Done, Sentence: "The gateway has stopped."}, nil
}

func isListenAddress(address string) bool {
	_, port, err := net.SplitHostPort(address)
	_, outOfRange := strconv.ParseUint(port, 10, 16)
	return err == nil && outOfRange == nil
}

// serveGateway opens the socket and the port, and serves until ctx ends or one of them fails.
func serveGateway(ctx context.Context, c *cli.Context, config gateway.Config) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var servers []func() error
	logFields := []any{"runtime_root", config.Root}
	socket, err := gatewaySocket(c)
	var local net.Listener
	if err == nil {
		local, err = gateway.Listen(socket)
	}
	switch {
	case err == nil:
		defer func() { _ = local.Close() }() // Serve has closed it, unless the port was unusable
		logFields = append([]any{"socket", socket}, logFields...)
		servers = append(servers, func() error { return gateway.Serve(ctx, local, config) })
	case c.IsSet("listen") && !c.IsSet("socket"): // the socket was not requested explicitly
		config.Log.Warn("serving other hosts only", "reason", failure.AsRefusal(err).Sentence)
	default:
		return err
	}
	if c.IsSet("listen") {
		certificate, err := gateway.Certificate(config.Root, c.String("tls-cert"), c.String("tls-key"))
		if err != nil {
			return err
		}
		remote, err := gateway.ListenTCP(c.String("listen"))
		if err != nil {
			return err
		}
		lockouts, err := gateway.Publish(ctx, config.Root, certificate)
		if err != nil {
			return errors.Join(err, remote.Close())
		}
		for _, l := range lockouts {
			config.Log.Warn("the service's key has changed, and these hosts accept only the previous one: restart with that key, or revoke them and invite them again",
				"goal", l.GoalID, "hosts", strings.Join(l.Hosts, ","))
		}
		logFields = append(logFields, "address", remote.Addr().String())
		servers = append(servers, func() error { return gateway.ServeTLS(ctx, remote, certificate, config) })
	}
	go gateway.GuardAgents(ctx)
	config.Log.Info("listening", logFields...)
	ended := make(chan error)
	for _, server := range servers {
		go func() { ended <- server() }()
	}
	var failures []error
	for range servers {
		failures = append(failures, <-ended)
		cancel()
	}
	return errors.Join(failures...)
}

// storesForGoal returns the store drivers for a Goal. Commands that only read its current state fall back to
// a gateway, so that they work on a host where only the gateway has the database credential or the token.
func (e *env) storesForGoal(place authority.Place) driver.Drivers {
	stores := gateway.Linked(e.stores, place)
	if e.declared.ReadsThroughGateway {
		return gateway.Fallback(stores, place, e.getenv)
	}
	return stores
}

func (e *env) gatewayEnvironment(c *cli.Context, g globals) (*output.Answer, error) {
	if err := e.checkHook(g.loopx); err != nil {
		return nil, err
	}
	socket, err := gatewaySocket(c)
	if err != nil {
		return nil, err
	}
	text, err := gateway.EnvironmentFile(os.Environ(), socket)
	if err != nil {
		return nil, err
	}
	return &output.Answer{Status: output.Done, Raw: []byte(text), Facts: map[string]any{"environment": text}}, nil
}

func (e *env) gatewayUnit(c *cli.Context, g globals, root string) (*output.Answer, error) {
	if err := hook.CheckPermanent(e.executablePath); err != nil {
		return nil, err
	}
	socket, err := gatewaySocket(c)
	if err != nil {
		return nil, err
	}
	argv := []string{e.executablePath, "gateway", "--timeout=0s", "--runtime-root=" + root, "--socket=" + socket}
	// Beside a hook with a URL of its own, the one in this shell is an operator's.
	logsInAsHook := hook.CurrentUser().Server("") != "" && !e.typed.Has("postgres") && !c.IsSet("run-as")
	if g.postgres != "" && !logsInAsHook {
		argv = append(argv, "--postgres="+pgurl.Effective(g.postgres))
	}
	for _, name := range c.StringSlice("allow-user") {
		argv = append(argv, "--allow-user="+name)
	}
	if c.IsSet("listen") {
		argv = append(argv, "--listen="+c.String("listen"))
		// systemd has its own PATH, on which the service may find no LoopX, or another one.
		if path, err := exec.LookPath(cmp.Or(g.loopx, "loopx")); err == nil {
			if path, err = filepath.Abs(path); err != nil {
				return nil, err
			}
			argv = append(argv, "--loopx="+path)
		}
	}
	for _, flag := range []string{"tls-cert", "tls-key"} {
		if c.String(flag) == "" {
			continue
		}
		path, err := filepath.Abs(c.String(flag))
		if err != nil {
			return nil, err
		}
		argv = append(argv, "--"+flag+"="+path)
	}
	text := gateway.Unit(argv, c.String("run-as"))
	return &output.Answer{Status: output.Done, Raw: []byte(text), Facts: map[string]any{"unit": text}}, nil
}

func gatewaySocket(c *cli.Context) (path string, err error) {
	switch {
	case c.String("socket") != "":
		path, err = filepath.Abs(c.String("socket"))
	case c.String("run-as") != "":
		path = gateway.SystemSocket
	default:
		path, err = gateway.UserSocket()
	}
	if err != nil {
		return "", err
	}
	return path, gateway.CheckSocketPath(path)
}

func lookUpUserIDs(names []string) (ids []int, err error) {
	for _, name := range names {
		id, err := strconv.Atoi(name)
		if err != nil {
			var account *user.User
			if account, err = user.Lookup(name); err == nil {
				id, err = strconv.Atoi(account.Uid)
			}
		}
		if err != nil || id < 0 {
			return nil, usageError("flag_value", "--allow-user %q is not a local user; correct the name, or for a directory account give its numeric id", name)
		}
		ids = append(ids, id)
	}
	return ids, nil
}
