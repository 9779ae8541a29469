package ledger_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
	"github.com/loopx-project/loopx-migrate/internal/test/ledgertest"
)

func TestANewConnectionReadsThePasswordAgain(t *testing.T) {
	site := ledgertest.New(t, "north", "south")
	role, file := site.Role("north"), filepath.Join(t.TempDir(), "pgpass")
	rotate := func(password string) {
		site.DB.Exec(t, "ALTER ROLE "+role+" PASSWORD '"+password+"'")
		if err := os.WriteFile(file, []byte("*:*:*:"+role+":"+password+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	rotate("first")
	l, err := ledger.Open(t.Context(), fmt.Sprintf("postgres://%s@127.0.0.1:%d/%s?passfile=%s", role, site.DB.Port(), site.DB.Name, file))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	rotate("second")
	l.Pool.Reset()
	if err := l.Pool.Ping(t.Context()); err != nil {
		t.Errorf("the pool: %v", err)
	}
	claim, err := l.Claim(t.Context(), "north", "one")
	if err != nil {
		t.Fatalf("the agent's own connection: %v", err)
	}
	if err := claim.Close(); err != nil {
		t.Error(err)
	}
	if other, err := l.As(t.Context(), role, "first"); err == nil {
		other.Close()
		t.Error("a person's wrong password was replaced by the file's")
	}
}
