//go:build unix

package pgserver

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestPermanentRefusalIsNotRetried_Slow(t *testing.T) {
	if Programs() == "" {
		t.Skip("PostgreSQL's server programs are not installed")
	}
	c, err := New(Programs())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Remove() })
	c.Stop()
	if err := os.WriteFile(filepath.Join(c.dataDir(), "pg_hba.conf"), []byte("local all all reject\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	const refusal = "pg_hba.conf rejects connection"
	if err := c.Start(); err == nil || !strings.Contains(err.Error(), refusal) {
		t.Errorf("Start returned %v, want the server's refusal", err)
	}
	if attempts := strings.Count(c.Log(), refusal); attempts != 1 {
		t.Errorf("the server refused %d connections, want 1", attempts)
	}
}
