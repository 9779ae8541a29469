package pgurl

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// environment leaves only the given variables of libpq, and returns a new home folder that is also the working directory.
func environment(t *testing.T, set string) string {
	home := t.TempDir()
	t.Chdir(home)
	for _, entry := range os.Environ() {
		if name, _, _ := strings.Cut(entry, "="); strings.HasPrefix(name, "PG") {
			t.Setenv(name, "")
		}
	}
	for _, entry := range strings.Fields(set) {
		name, value, _ := strings.Cut(entry, "=")
		t.Setenv(name, value)
	}
	t.Setenv("HOME", home)
	t.Setenv("USERPROFILE", home)
	if err := os.WriteFile(filepath.Join(home, ".pg_service.conf"), []byte("[shop]\nhost=db\nsslmode=verify-full\npassword=secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return home
}

func TestEffective(t *testing.T) {
	for _, c := range []struct{ set, url, want string }{
		{"", "postgres://ann:secret@db/shop?sslmode=require", "postgres://ann@db/shop?sslmode=require"},
		{"PGPASSWORD=secret PGSSLPASSWORD=secret PGPASSFILE=/p PGSERVICEFILE=/s", "postgres://db/shop", "postgres://db/shop"},
		{"PGSSLMODE=verify-full PGSSLROOTCERT=ca.crt", "postgres://db/shop", "postgres://db/shop?sslmode=verify-full&sslrootcert=~/ca.crt"},
		{"PGSSLMODE=disable PGHOST=other", "postgres://db/shop?sslmode=require", "postgres://db/shop?sslmode=require"},
		{"PGSSLMODE=disable", "postgres://db/shop?ssl=true", "postgres://db/shop?ssl=true"},
		{"", "postgres://db/shop?sslrootcert=ca.crt&sslmode=verify-ca", "postgres://db/shop?sslmode=verify-ca&sslrootcert=~/ca.crt"},
		{"PGSSLROOTCERT=system", "postgres://db", "postgres://db/?sslrootcert=system"},
		{"PGHOST=db PGPORT=6432 PGDATABASE=shop PGUSER=a@b", "postgres://", "postgres:///?dbname=shop&host=db&port=6432&user=a%40b"},
		{"PGSERVICE=shop PGSSLMODE=disable PGUSER=ann", "postgres://", "postgres:///?service=shop&servicefile=~/.pg_service.conf&user=ann"},
	} {
		home := environment(t, c.set)
		got := Effective(c.url)
		parsed, err := Parse(got)
		want, _ := Parse(c.want)
		for name, value := range want.settings {
			if file, is := strings.CutPrefix(value, "~/"); is {
				value = filepath.Join(home, file)
			}
			if parsed.settings[name] != value {
				t.Errorf("%s %s: %s, want %s", c.set, c.url, got, c.want)
			}
		}
		if err != nil || len(parsed.settings) != len(want.settings) || strings.Contains(got, "secret") || Effective(got) != got {
			t.Errorf("%s %s: %s, %v, want %s", c.set, c.url, got, err, c.want)
		}
	}
}

func TestStrengthen(t *testing.T) {
	const recorded = "postgres://ann@db/shop"
	for _, c := range []struct{ set, recorded, given, lacks string }{
		{"", recorded + "?sslmode=disable", "", ""},
		{"PGSSLMODE=verify-full PGSSLROOTCERT=/ca", recorded, "", "sslmode sslrootcert"},
		{"PGSSLMODE=verify-full", recorded, recorded, "sslmode"},
		{"PGSSLMODE=require", recorded + "?sslmode=verify-full", "", ""},
		{"PGSSLROOTCERT=/ca", recorded + "?sslmode=require", recorded + "?sslmode=require", "sslmode sslrootcert"},
		{"PGCHANNELBINDING=require PGREQUIREAUTH=scram-sha-256", recorded, "", "channel_binding require_auth"},
		{"", recorded, "postgres://ann@other/shop?sslmode=require", ""},
		{"PGSSLMODE=require", "postgres:///shop?host=/run", "", ""},
		{"PGSSLMODE=verify-full", "postgres:///?service=shop", "", ""},
	} {
		environment(t, c.set)
		lacks, stronger := Strengthen(c.recorded, c.given)
		if again, _ := Strengthen(stronger, c.given); strings.Join(lacks, " ") != c.lacks || again != nil {
			t.Errorf("%+v: lacks %v, and %s lacks %v", c, lacks, stronger, again)
		}
	}
}

func TestPasswordLine(t *testing.T) {
	for _, c := range []struct{ set, url, prefix, secret string }{
		{"", "postgres://line1:a%3Ab%5C@[::1]:6432/shop", `\:\:1:6432:shop:line1:`, `a\:b\\`},
		{"PGPASSWORD=x PGUSER=line2", "postgres://db,other", "db:5432:*:line2:", "x"},
		{"", "postgres://line3:a%0A*%3A*@db/shop", "db:5432:shop:line3:", ""},
		{"", "postgres://line4@/shop?host=/run", "localhost:5432:shop:line4:", ""},
	} {
		environment(t, c.set)
		if prefix, secret := PasswordLine(Conceal(c.url)); prefix != c.prefix || secret != c.secret {
			t.Errorf("%s: %q and %q", c.url, prefix, secret)
		}
	}
}

func TestDefaultPortChangesNoConnection(t *testing.T) {
	const recorded = "postgres://db/shop"
	for variable, want := range map[string]string{"PGPORT=5432": "", "PGPORT=5433": "PGPORT"} {
		environment(t, variable)
		if got := strings.Join(VariablesThatChange(recorded, recorded), " "); got != want {
			t.Errorf("with %s, the changing variables are %q, want %q", variable, got, want)
		}
	}
}
