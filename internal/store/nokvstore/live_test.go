//go:build live

package nokvstore_test

import (
	"encoding/json"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/nokvstore"
	"github.com/loopx-project/loopx-migrate/internal/test/storetest"
)

// TestLive writes a history to a real server, goes on with a commit, and reads it through another
// process. docs/formats.md says how to run it.
func TestLive(t *testing.T) {
	if os.Getenv("LOOPX_NOKV_AUTHORITY_LIVE") == "" {
		t.Skip("LoopX's variables name no NoKV server")
	}
	options := nokvstore.Options{Workbench: os.Getenv("LOOPX_NOKV_AUTHORITY_WORKBENCH"), GoalID: "harbour-crane", Write: true,
		Tenant: "loopx-migrate-" + time.Now().UTC().Format("20060102T150405.000000000"),
		Config: nokvstore.Config{Client: json.RawMessage(os.Getenv("LOOPX_NOKV_AUTHORITY_CONFIG_JSON")),
			Command: []string{os.Getenv("LOOPX_NOKV_AUTHORITY_PYTHON"), "-I", os.Getenv("LOOPX_NOKV_HELPER")}}}
	candidate, err := nokvstore.OpenCandidate(t.Context(), options)
	require.NoError(t, err)
	for row := range storetest.SmallRows(3) {
		require.NoError(t, candidate.Append(t.Context(), row))
	}
	require.NoError(t, candidate.Seal(t.Context()))
	require.NoError(t, candidate.Close())
	writer, err := nokvstore.Open(options)
	require.NoError(t, err)
	defer writer.Close()
	head, err := writer.Load(t.Context())
	require.NoError(t, err)
	applied, err := commit(t, writer, head.Revision, "live")
	require.NoError(t, err)
	reader, err := nokvstore.Open(options)
	require.NoError(t, err)
	defer reader.Close()
	lineage, err := reader.Audit(t.Context(), nil, nil)
	if err != nil || lineage.Transactions != 4 || lineage.End.Revision != applied.Revision {
		t.Errorf("%+v, %v", lineage, err)
	}
	_, err = commit(t, reader, head.Revision, "stale")
	if _, reason := authority.ReasonOf(err); reason != authority.ReasonRevisionMismatch {
		t.Errorf("a stale commit: %v", err)
	}
}
