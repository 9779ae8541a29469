package main

import (
	"context"
	"log/slog"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/goals"
	"github.com/loopx-project/loopx-migrate/internal/gateway"
	"github.com/loopx-project/loopx-migrate/side"
)

func (e *env) gatewayCommand() *cli.Command {
	return &cli.Command{
		Name: "gateway", Usage: "serve Goals in PostgreSQL to the agents of this host",
		Description: "The gateway holds the database credential and serves the Goals that the\n" +
			"selectors of its runtime root name. Agents reach it with exec --socket, or\n" +
			"with the variables of --print-env. They load a hook that LoopX does not support.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "socket", Usage: "listen at this `PATH` (default: ~/.local/state/loopx-migrate/gateway.sock)"},
			&cli.StringSliceFlag{Name: "allow-user", Usage: "also admit this `USER`, a name or a number; can be repeated"},
			&cli.BoolFlag{Name: "print-env", Usage: "install the hook for this user and print the variables that agents need"},
			&cli.BoolFlag{Name: "print-unit", Usage: "print a systemd unit for this command"},
			&cli.StringFlag{Name: "run-as", Usage: "with --print-unit: a system unit that runs as this `USER`"},
		},
		Action: e.action(e.gateway),
	}
}

func (e *env) gateway(ctx context.Context, c *cli.Context, g globals) (*answer.Answer, error) {
	if err := gateway.Supported(); err != nil {
		return nil, err
	}
	switch {
	case c.Bool("print-env") && (c.Bool("print-unit") || c.IsSet("allow-user")):
		return nil, usage("flags_exclude", "--print-env goes with neither --print-unit nor --allow-user")
	case c.IsSet("run-as") && !c.Bool("print-unit"):
		return nil, usage("flag_without_effect", "--run-as goes with --print-unit only")
	case c.IsSet("allow-user") && !c.IsSet("socket") && !c.IsSet("run-as"):
		return nil, usage("flag_without_effect", "other users cannot reach the default socket; give --socket with --allow-user")
	case e.typedGlobal("goal-id") || e.typedGlobal("tenant"):
		return nil, usage("flag_without_effect", "--goal-id and --tenant do not restrict the gateway: it serves all Goals of its runtime root")
	case c.Bool("print-env"):
		return e.gatewayEnvironment(c, g)
	}
	users, err := userIDs(c.StringSlice("allow-user"))
	if err != nil {
		return nil, err
	}
	served, err := goals.Open(g.Choice, e.surroundings)
	if err != nil {
		return nil, err
	}
	socket, err := gatewaySocket(c)
	if err != nil {
		return nil, err
	}
	if c.Bool("print-unit") {
		return e.gatewayUnit(c, g, served.Root, socket), nil
	}
	listener, err := gateway.Listen(socket)
	if err != nil {
		return nil, err
	}
	e.progress.Mute() // a signal is the normal end
	log := slog.New(slog.NewTextHandler(e.stderr, &slog.HandlerOptions{Level: min(g.logLevel, slog.LevelInfo)}))
	go gateway.GuardAgents(ctx)
	log.Info("listening", "socket", socket, "runtime_root", served.Root)
	if err := gateway.Serve(ctx, listener, gateway.Config{Stores: e.stores, Server: g.postgres, Root: served.Root, Users: users, Log: log}); err != nil {
		return nil, err
	}
	return &answer.Answer{Status: answer.Done, Sentence: "The gateway has stopped."}, nil
}

// storesOf opens the stores of a Goal. Commands that only read its current state also work on a
// host where only a gateway has the database credential.
func (e *env) storesOf(place authority.Place) side.Stores {
	if len(e.words) > 0 && slices.Contains([]string{"status", "goals", "project"}, e.words[0]) {
		return gateway.Fallback(e.stores, place, e.getenv)
	}
	return e.stores
}

func (e *env) gatewayEnvironment(c *cli.Context, g globals) (*answer.Answer, error) {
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
	return &answer.Answer{Status: answer.Done, Raw: []byte(text), Facts: map[string]any{"environment": text}}, nil
}

func (e *env) gatewayUnit(c *cli.Context, g globals, root, socket string) *answer.Answer {
	argv := []string{e.self, "gateway", "--timeout=0s", "--runtime-root=" + root, "--socket=" + socket}
	if g.postgres != "" {
		argv = append(argv, "--postgres="+g.postgres)
	}
	for _, name := range c.StringSlice("allow-user") {
		argv = append(argv, "--allow-user="+name)
	}
	text := gateway.Unit(argv, c.String("run-as"))
	return &answer.Answer{Status: answer.Done, Raw: []byte(text), Facts: map[string]any{"unit": text}}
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

func userIDs(names []string) (ids []int, err error) {
	for _, name := range names {
		id, err := strconv.Atoi(name)
		if err != nil {
			var account *user.User
			if account, err = user.Lookup(name); err == nil {
				id, err = strconv.Atoi(account.Uid)
			}
		}
		if err != nil || id < 0 {
			return nil, usage("flag_value", "--allow-user %q is not a local user; give the numeric user id", name)
		}
		ids = append(ids, id)
	}
	return ids, nil
}
