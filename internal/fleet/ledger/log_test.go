package ledger_test

import (
	"bytes"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/test/ledgertest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// shared is a buffer for a log and its reader.
type shared struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (s *shared) Write(text []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.Write(text)
}

func (s *shared) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.String()
}

// While the database is away there is one line, whoever complains, and one when it is back.
func TestQuietLog(t *testing.T) {
	t.Parallel()
	site := ledgertest.New(t)
	l := site.As(t, ledgertest.Operator)
	out := new(shared)
	log := l.Quiet(t.Context(), slog.New(slog.NewTextHandler(out, nil))).With("from", "river")
	log.Info("news")
	log.Warn("a job is strange")
	log.Warn("a job is strange")
	gate := pgtest.Database{Cluster: site.DB.Cluster, Name: "postgres"}
	gate.Exec(t, "ALTER DATABASE "+site.DB.Name+" ALLOW_CONNECTIONS false", "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = '"+site.DB.Name+"'")
	log.Error("no jobs can be fetched")
	log.Error("the queue cannot be read")
	gate.Exec(t, "ALTER DATABASE "+site.DB.Name+" ALLOW_CONNECTIONS true")
	for !strings.Contains(out.String(), "answers again") {
		time.Sleep(10 * time.Millisecond)
	}
	log.Warn("a job is strange, too")
	var got []string
	for line := range strings.Lines(out.String()) {
		_, line, _ = strings.Cut(line, "msg=")
		got = append(got, strings.Split(line, `"`)[1])
	}
	if want := "a job is strange|the database does not answer|the database answers again|a job is strange, too"; strings.Join(got, "|") != want {
		t.Errorf("%s", out)
	}
}
