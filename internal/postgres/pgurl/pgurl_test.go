package pgurl

import (
	"slices"
	"strings"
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
		config, err := pgconn.ParseConfig(reveal(t, public))
		if err != nil || config.Password != c.password || config.User != "ops" || config.Database != "loopx" {
			t.Errorf("%s: the driver gets %+v, %v", c.given, config, err)
		}
	}
}

func TestPasswordIsForOneRoleOnOneServer(t *testing.T) {
	Conceal("postgres://ops:secret@e.example/loopx")
	for _, other := range []string{"postgres://ops@f.example/loopx", "postgres://ops@e.example:1/loopx", "postgres://app@e.example/loopx",
		"postgres://ops@e.example/loopx?host=f.example"} {
		if got := reveal(t, other); got != other {
			t.Errorf("%s became %s", other, got)
		}
	}
	if got := reveal(t, "postgres://ops:own@e.example/loopx"); got != "postgres://ops@e.example/loopx?password=own" {
		t.Errorf("a password of its own: %s", got)
	}
	if got := reveal(t, "postgres://ops@e.example/scratch"); got != "postgres://ops@e.example/scratch?password=secret" {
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
	if got := reveal(t, plain); got != keyed {
		t.Errorf("the driver gets %s", got)
	}
}

func reveal(t *testing.T, text string) string {
	t.Helper()
	a, err := Parse(text)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return a.Reveal()
}

func TestRefusalsNameTheCause(t *testing.T) {
	const url = "postgres://ops@db.example/loopx"
	for text, cause := range map[string]string{
		url + "?sslmode=no-verify":                "sslmode must be one of disable, allow",
		url + "?hostaddr=192.0.2.1":               "hostaddr is not supported",
		url + "?sslcrl=/etc/crl.pem":              "sslcrl is not supported",
		url + "?ssl_min_protocol_version=TLSv1.3": "ssl_min_protocol_version is not supported",
		url + "?connect_timeout=5s":               "connect_timeout must be",
		url + "?sslmode":                          "NAME=VALUE",
		url + "?password=a&Zq=b":                  "follows a password",
		url + "?options=-c x":                     "white space",
		url + "%":                                 "%25",
		`"` + url:                                 "quotation mark",
		"jdbc:postgresql://db.example/loopx":      "postgres://HOST/DATABASE",
		"postgresql+Zq://db.example/loopx":        "without jdbc: or +DRIVER",
		"postgres://ops:2024/Zq@db.example/loopx": "percent-encoded",
		"postgres://ops:Zq":                       "port",
		"postgres://[::1/loopx":                   "IPv6",
		"host=a,b port=1,2,3":                     "one for each host",
		"host=db password=a Zq":                   "single quotes",
		"dbname=postgres://ops:Zq@db/loopx":       "dbname",
	} {
		if _, err := Parse(text); err == nil || !strings.Contains(err.Error(), cause) || strings.Contains(err.Error(), "Zq") {
			t.Errorf("%s: %v, want %q", text, err, cause)
		}
	}
}

func TestSpellingsThatPeoplePaste(t *testing.T) {
	const url = "postgres://ops@h.example/loopx"
	for text, want := range map[string]string{
		url + "\r": url, " " + url + "\n": url, `"` + url + `"`: url, "'" + url + "'\r\n": url, "\ufeff" + url: url,
		"POSTGRES://ops@h.example/loopx":                     url,
		"postgres://ops@tenant:p@ss@h.example/loopx":         "postgres://ops%40tenant@h.example/loopx",
		"postgres://h.example:5432/loopx?user=ops@a.example": "postgres://h.example:5432/loopx?user=ops@a.example",
		"postgres://ops@[::1]:1,h.example:2/loopx":           "postgres://ops@[::1]:1,h.example:2/loopx",
		"postgres://%2Frun%2Fpg/loopx?password=x&work_mem=1": "postgres://%2Frun%2Fpg/loopx?work_mem=1",
		"user=ops password=x":                                "postgres:///?user=ops",
	} {
		if a, err := Parse(text); err != nil || a.Conceal() != want {
			t.Errorf("%q is %q, %v; want %q", text, a.public, err, want)
		}
	}
}

// An unset shell variable leaves "user= password=…", which libpq reads as one parameter.
func TestPasswordAsAnotherParametersValue(t *testing.T) {
	if _, err := Parse("host=db user= password=s3cret"); err == nil || strings.Contains(err.Error(), "s3cret") {
		t.Error(err)
	}
}
