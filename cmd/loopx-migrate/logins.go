package main

import (
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/internal/cli/config"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/cli/serversetup"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/loopx/hook"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/login"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
)

// prepareLogins notes where the command's URLs came from, and lets a reading command fall back to the hook's login.
func (e *env) prepareLogins(c *cli.Context, g globals) {
	if e.asSubcommand == nil { // a subcommand gets its parent's URLs as flags
		e.noteSourceOfConfiguredURL()
		for _, word := range append(c.Args().Slice(), c.String("to"), c.String("from")) {
			if pgurl.Is(word) {
				login.SetSource(word, login.Typed)
			}
		}
		if e.typed.Has("postgres") {
			login.SetSource(g.postgres, login.Typed)
		}
	}
	if e.declared.IsService && !pgurl.HasConcealedPassword(g.postgres) {
		login.SetSource(g.postgres, login.Gateway)
	}
	onlyReads := (e.declared.ReadsWithHookLogin || e.declared.ChangesAccess) && !c.Bool("hand-over")
	if g.postgres == "" && onlyReads {
		e.stores = hook.CurrentUser().WithFallback(e.stores, login.Read)
	}
}

// newGatewayConfig returns the login of whatever serves agents: the given URL alone, or else as agents log in.
func (e *env) newGatewayConfig(g globals) gateway.Config {
	if g.postgres != "" {
		return gateway.Config{Stores: e.stores, Server: g.postgres}
	}
	return gateway.Config{Stores: reconcile.WithAgentsLogin(e.stores)}
}

// listGivenURLs returns the URLs that were typed or configured for this command.
func (e *env) listGivenURLs(c *cli.Context, g globals) login.Given {
	words := []string{g.postgres}
	for _, flag := range e.typed.Options {
		if slices.Contains(urlFlags, flag.Name) {
			words = append(words, flag.Value)
		}
	}
	if e.typed.Name() != "exec" { // its arguments are another program's
		words = append(words, c.Args().Slice()...)
	}
	return login.Given{InUse: storename.ListServers(words), Configured: e.configuredURL}
}

// noteSourceOfConfiguredURL is needed even beside --postgres, which can get that URL's password and protection.
func (e *env) noteSourceOfConfiguredURL() {
	if e.getenv(config.Variable("postgres")) != "" {
		login.SetSource(e.configuredURL, login.Variable)
	} else if e.configuredURL != "" {
		login.SetSource(e.configuredURL, login.Configured)
		login.SetFile(e.configuredURL, e.origins["postgres"])
	}
}

// loginsTable shows the URLs with which agents and commands reach a Goal. It is empty unless that is in PostgreSQL.
func (e *env) loginsTable(g globals, health health.Health) screen.Table {
	t := screen.Pairs("LOGINS")
	recorded := e.recordedServer(g)
	if recorded == "" {
		return t
	}
	own := login.Known{Given: g.postgres, Recorded: recorded}.Choose(login.Write).URL
	commands := own + " (" + string(login.SourceOf(own)) + ")"
	user := hook.CurrentUser()
	hooks := user.Server(recorded) + " (" + string(login.Hook) + ")"
	if user.Consented() && !health.Shared.Reach.UnderExec {
		t.Add("agents", hooks)
	} else {
		t.Add("agents", "the URL that exec or their gateway was given, or else "+user.Server(recorded))
	}
	if hook.HasFallenBack(e.stores, own) {
		t.Add("status, backups", hooks)
		t.Add("moves", commands+", which the server has refused in this environment")
	} else {
		t.Add("commands", commands)
	}
	return t
}

// recordedServer returns serversetup.RecordedURL for the selected Goal, or "" if none is selected.
func (e *env) recordedServer(g globals) string {
	flow, err := e.openFlow(g)
	if err != nil {
		return "" // the hook serves every Goal, and is also installed outside any project
	}
	return serversetup.RecordedURL(flow)
}
