package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// queries is a name server's connection that records what it is asked and never answers.
type queries struct {
	net.Conn
	asked *sync.Map
}

func (q queries) Write(packet []byte) (int, error) {
	const header = 14 // the length of a message in a stream, and its fixed fields
	q.asked.Store(string(packet[header:]), true)
	return 0, errors.ErrUnsupported
}

// stubResolver makes every name lookup of this process fail, without a network.
func stubResolver(t *testing.T) *sync.Map {
	asked, before := &sync.Map{}, net.DefaultResolver
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		near, far := net.Pipe()
		return queries{near, asked}, far.Close()
	}}
	t.Cleanup(func() { net.DefaultResolver = before })
	return asked
}

func TestNoPartOfAPasswordIsPrintedStoredOrLookedUp(t *testing.T) {
	fixture.SkipIfShort(t)
	asked, random := stubResolver(t), rand.New(rand.NewPCG(38, 103))
	for i := range fixture.Scale(25, 400) {
		c, goal := fixture.NewConnection(random), fixture.NewBakery(t, fixture.BakeryState)
		run := func(configured string, args ...string) int {
			var out bytes.Buffer
			e := newEnv("loopx-migrate", &out, &out)
			e.getenv = func(name string) string {
				return map[string]string{"LOOPX_MIGRATE_CONFIG": "off", "LOOPX_MIGRATE_POSTGRES": configured, "LOOPX_MIGRATE_TENANT": "t", "LOOPX_MIGRATE_LOOPX": "none",
					"LOOPX_MIGRATE_REGISTRY": goal.Registry, "LOOPX_MIGRATE_OUTPUT": []string{"table", "json"}[i%2]}[name]
			}
			exit := e.runAndCheckAnswer(t.Context(), args)
			if fixture.Leaks(out.String()) {
				t.Errorf("%q with %q printed\n%s", args, configured, &out)
			}
			return exit
		}
		for _, typed := range [][]string{
			{"--postgres=" + c.Text, "status"}, {"gateway", "--print-unit", "--postgres", c.Text}, {"cutover", "--to", c.Text}, {"verify", c.Text},
			{c.Text}, {"status", c.Text}, {"cutover", c.Text}, {"statsu", "--postgres", c.Text}, {"status", "--dsn=" + c.Text}, {"status", "--timeout", c.Text},
		} {
			if exit := run("", typed...); exit != 2 {
				t.Errorf("%q exits with %d", typed, exit)
			}
		}
		if exit := run(c.Text, "gateway", "--print-unit"); c.Valid && exit != 0 && runtime.GOOS == "linux" {
			t.Errorf("no unit is printed for %q", c.Text)
		}
		if exit := run(c.Text, "pg", "doctor"); exit != 7 && (c.Valid || exit != 2) {
			t.Errorf("pg doctor with %q exits with %d", c.Text, exit)
		}
		run(c.Text, "cutover", "--to", "postgres", "--writers-stopped")
		if i%5 == 0 {
			run(c.Text, "freeze", "--to", "sqlite", "--writers-stopped", "--yes")
			requireNoPassword(t, goal.Dir)
		}
	}
	lookups := 0
	for query := range asked.Range {
		if lookups++; !bytes.HasPrefix([]byte(query.(string)), []byte("\x02db\x07invalid")) {
			t.Errorf("%q was looked up", query)
		}
	}
	if lookups == 0 {
		t.Error("the stub saw no lookup")
	}
}

func requireNoPassword(t *testing.T, dir string) {
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text, err := os.ReadFile(path)
		if fixture.Leaks(string(text)) {
			t.Errorf("%s holds a password:\n%s", path, text)
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
}

func TestOnlyWorkersOfThatServerAndRoleGetItsPassword(t *testing.T) {
	const configured = "postgres://ana:hunter2@workers.invalid/shop"
	t.Setenv("LOOPX_MIGRATE_POSTGRES", configured)
	server := pgurl.Conceal(configured)
	hasPassword := func(environment []string) bool { return strings.Contains(strings.Join(environment, " "), "hunter2") }

	assert.True(t, hasPassword(workerEnvironment(t.Context(), server)))
	assert.False(t, hasPassword(workerEnvironment(t.Context(), "postgres://ben@workers.invalid/shop")), "another role")
	assert.False(t, hasPassword(workerEnvironment(t.Context(), "")), "a local store")
	assert.False(t, hasPassword(childEnvironment()), "any other child, such as LoopX")
}

func TestTypedSwitchOverridesTheEnvironment(t *testing.T) {
	t.Parallel()
	for flag, want := range map[string]bool{"--no-loopx-check": true, "--no-loopx-check=false": false} {
		e := newEnv("loopx-migrate", io.Discard, io.Discard)
		e.getenv = func(name string) string {
			return map[string]string{"LOOPX_MIGRATE_CONFIG": "off", "LOOPX_MIGRATE_NO_LOOPX_CHECK": fmt.Sprint(!want)}[name]
		}
		assert.Zero(t, e.run(t.Context(), []string{flag, "version"}))
		assert.Equal(t, want, e.globals.installation.SkipCheck, flag)
	}
}
