package nokvstore_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/nokvstore"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/nokvtest"
)

func TestPublishThatIsOnlyCalledApplied(t *testing.T) {
	server := nokvtest.New(t)
	store := open(t, server)
	first, err := commit(t, store, "", "one")
	require.NoError(t, err)
	server.Break(t, `cas_publish_blob:say {"status":"applied","generation":2}`)
	_, err = commit(t, store, first.Revision, "two")
	if class, reason := authority.ReasonOf(err); class != authority.ClassAmbiguous || reason != nokvstore.ReasonUnproved {
		t.Error(err)
	}
}
