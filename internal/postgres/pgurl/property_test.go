package pgurl_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// A string is refused, or the driver gets exactly its role, server and password. No connection is made.
func TestGeneratedPasswordsReachOnlyTheDriver(t *testing.T) {
	random := rand.New(rand.NewPCG(38, 4))
	taken, refused := 0, 0
	for range fixture.Scale(3000, 50_000) {
		c := fixture.NewConnection(random)
		if !pgurl.MayHoldPassword("--postgres=" + c.Text) {
			t.Fatalf("%q may be repeated", c.Text)
		}
		given, err := pgurl.Parse(c.Text)
		if err != nil {
			if refused++; c.Valid || fixture.Leaks(err.Error()) {
				t.Fatalf("%q: %v", c.Text, err)
			}
			continue
		}
		taken++
		public := given.Conceal()
		stored, err := pgurl.Parse(public)
		if err != nil || fixture.Leaks(public) || !given.HasPassword() || stored.HasPassword() {
			t.Fatalf("%q is shown as %q: %v", c.Text, public, err)
		}
		config, err := pgconn.ParseConfig(stored.Reveal())
		if err != nil {
			t.Fatalf("%q: %v", c.Text, err)
		}
		// Unescaped, a backslash and a percent sign have their meaning, and so has a first space or quote.
		literal := c.Valid || !strings.ContainsAny(c.Password, `\% '`)
		if config.User != "operator" || config.Database != "shop" || literal && config.Password != c.Password || fixture.Leaks(fmt.Sprint(config.RuntimeParams)) {
			t.Fatalf("%q: the driver gets %+v", c.Text, config)
		}
		if reached := destinations(t, config); reached != "db.invalid:5433" {
			t.Fatalf("%q leads to %s", c.Text, reached)
		}
	}
	if taken < 1000 || refused < 500 {
		t.Errorf("%d taken and %d refused", taken, refused)
	}
}

// destinations connects through a resolver and a dialer that only take notes.
func destinations(t *testing.T, config *pgconn.Config) (reached string) {
	config.LookupFunc = func(_ context.Context, host string) ([]string, error) { return []string{host}, nil }
	config.DialFunc = func(_ context.Context, _, address string) (net.Conn, error) {
		if !strings.Contains(reached, address) {
			reached += address
		}
		return nil, errors.ErrUnsupported
	}
	if _, err := pgconn.ConnectConfig(t.Context(), config); err == nil {
		t.Fatal("connected")
	}
	return reached
}
