package pgurl

import (
	"slices"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
)

func TestConcealedPasswordReachesOnlyTheDriver(t *testing.T) {
	for _, c := range []struct{ given, public, password string }{
		{"postgres://ops:p%40ss+w%2Fd@a.example:6543/loopx?sslmode=require", "postgres://ops@a.example:6543/loopx?sslmode=require", "p@ss+w/d"},
		{"postgresql://b.example/loopx?user=ops&password=x%20y%26&sslpassword=key", "postgresql://b.example/loopx?user=ops", "x y&"},
		{"postgres://ops@c.example/loopx?pass%77ord=a;b", "postgres://ops@c.example/loopx", "a;b"},
		{`host=d.example dbname=loopx user = ops password='it\'s so'`, "postgres:///loopx?host=d.example&user=ops", "it's so"},
	} {
		public := Conceal(c.given)
		if public != c.public {
			t.Errorf("%s is shown as %s, want %s", c.given, public, c.public)
		}
		config, err := pgconn.ParseConfig(Reveal(public))
		if err != nil || config.Password != c.password || config.User != "ops" || config.Database != "loopx" {
			t.Errorf("%s: the driver gets %+v, %v", c.given, config, err)
		}
	}
}

func TestPasswordIsForOneRoleOnOneServer(t *testing.T) {
	Conceal("postgres://ops:secret@e.example/loopx")
	for _, other := range []string{"postgres://ops@f.example/loopx", "postgres://ops@e.example:1/loopx", "postgres://app@e.example/loopx",
		"postgres://ops@e.example/loopx?host=f.example", "postgres://ops:own@e.example/loopx"} {
		if got := Reveal(other); got != other {
			t.Errorf("%s became %s", other, got)
		}
	}
	if got := Reveal("postgres://ops@e.example/scratch"); got != "postgres://ops@e.example/scratch?password=secret" {
		t.Errorf("another database of the server: %s", got)
	}
}

func TestTextWithoutSecretsKeepsItsSpelling(t *testing.T) {
	for _, text := range []string{"", "sqlite:", "postgres://", "role=tenant", "postgres:///db?user=u&host=/run/pg"} {
		if got := Conceal(text); got != text {
			t.Errorf("%q became %q", text, got)
		}
	}
}

func TestConcealArguments(t *testing.T) {
	const plain, keyed = "postgres://g.example/db", "postgres://g.example/db?sslpassword=k"
	got := ConcealArguments([]string{"--postgres=" + keyed, "--to", keyed, "postgres://u:p@h/db", "--", keyed})
	if want := []string{"--postgres=" + plain, "--to", plain, "postgres://u:p@h/db", "--", keyed}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
	if got := Reveal(plain); got != keyed {
		t.Errorf("the driver gets %s", got)
	}
}
