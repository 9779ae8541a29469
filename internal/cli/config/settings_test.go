package config

import (
	"slices"
	"strings"
	"testing"
)

var flags = []string{"registry", "runtime-root", "goal-id", "state-file", "output"}

// The line wins over the environment, and that over the file. A place or a Goal that is named there
// replaces what the file says of it.
func TestSettings(t *testing.T) {
	const place = "registry = r.json\ngoal-id = harbour\nstate-file = s.md\n"
	for _, c := range []struct{ name, file, environment, typed, want string }{
		{"the file", place + "output = json", "", "", "registry=r.json goal-id=harbour state-file=s.md output=json"},
		{"the environment", "output = json", "output=table", "", "output=table"},
		{"an empty variable", "output = json", "output=", "", "output=json"},
		{"the line", "output = json", "output=table", "output", ""},
		{"another Goal", place, "", "goal-id", "registry=r.json"},
		{"another place", place, "runtime-root=/srv", "", "runtime-root=/srv"},
		{"no file", place, "config=off", "", ""},
		{"another Goal than the environment's", "", "goal-id=harbour state-file=s.md", "goal-id", ""},
		{"the Goal of the environment", "", "goal-id=typed state-file=s.md", "goal-id", "state-file=s.md"},
		{"another place than the environment's", "", "registry=r.json state-file=s.md output=json", "registry", "output=json"},
	} {
		t.Run(c.name, func(t *testing.T) {
			getenv := func(name string) string {
				for _, set := range strings.Fields(c.environment) {
					if flag, value, _ := strings.Cut(set, "="); name == Variable(flag) {
						return value
					}
				}
				return ""
			}
			all, err := Settings([]string{write(t, c.file, 0o600)}, getenv, flags, func(flag string) (string, bool) { return "typed", flag == c.typed })
			var got []string
			for _, s := range all {
				got = append(got, s.Flag+"="+s.Value)
			}
			if err != nil || strings.Join(got, " ") != c.want {
				t.Errorf("%q, %v, want %q", got, err, c.want)
			}
		})
	}
}

func TestChild(t *testing.T) {
	got := Child([]string{"HOME=/root", "LOOPX_MIGRATE_GOAL_ID=a", "LOOPX_MIGRATE_HOST_ID=b"}, flags)
	if want := []string{"HOME=/root", "LOOPX_MIGRATE_HOST_ID=b", "LOOPX_MIGRATE_CONFIG=off"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}
