package pgurl

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestDestinationNamesWhatTheEnvironmentAddsAndNoPassword(t *testing.T) {
	services := filepath.Join(t.TempDir(), "services")
	require.NoError(t, os.WriteFile(services, []byte("[shop]\nhost=s.example\ndbname=shop\npassword=secret\n"), 0o600))
	for name, value := range map[string]string{
		"PGSERVICEFILE": services, "PGHOST": "staging.example", "PGUSER": "ana", "PGPORT": "", "PGDATABASE": "", "PGSERVICE": "",
	} {
		t.Setenv(name, value)
	}
	for text, want := range map[string]string{
		"postgres://team:secret@db.example/loopx?sslpassword=secret": "loopx at db.example:5432, as team",
		"host=/run/pg port=6432 dbname=loopx password=secret":        "loopx at /run/pg:6432, as ana",
		"postgres://[::1]:1,b.example:2/loopx":                       "loopx at [::1]:1 or b.example:2, as ana",
		"postgres://":                                                "ana at staging.example:5432, as ana",
		"service=shop":                                               "shop at s.example:5432, as ana",
		"secret":                                                     "",
	} {
		assert.Equal(t, want, Resolve(text).String(), text)
	}
}
