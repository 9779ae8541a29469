package manifest

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// grantsFor returns the grants after each principal has been given one.
func grantsFor(principals ...string) Grants {
	grants := Grants{SchemaVersion: GrantsSchema, GoalID: "goal"}
	for _, principal := range principals {
		grants = grants.With(grantChange(Given, principal))
	}
	return grants
}

func grantChange(kind, principal string) GrantChange {
	return GrantChange{
		Change:      kind,
		Principal:   principal,
		By:          "os:owner",
		OperationID: "op-" + kind + "-" + principal,
		At:          at(0),
	}
}

func TestGrantIsValidUntilItIsWithdrawn(t *testing.T) {
	grants := grantsFor("os:b", "os:a").With(grantChange(Withdrawn, "os:b"))

	assert.NotNil(t, grants.Current("os:a"), "another principal's grant was lost")
	assert.Nil(t, grants.Current("os:b"), "the withdrawn grant is still valid")
	assert.Nil(t, grants.Current("os:c"), "an unknown principal has a grant")
}

func TestWithdrawnGrantCanBeGivenAgain(t *testing.T) {
	grants := grantsFor("os:b", "os:a").With(grantChange(Withdrawn, "os:b"))

	grants = grants.With(grantChange(Given, "os:b"))

	grant := grants.Current("os:b")
	require.NotNil(t, grant, "the new grant is not valid")
	assert.Equal(t, 4, grant.Seq, "the grant is attributed to the wrong change")
	var holders []string
	for _, holder := range grants.Holders() {
		holders = append(holders, holder.Principal)
	}
	assert.Equal(t, []string{"os:a", "os:b"}, holders, "wrong holders")
}

func TestGrantChangeIsFoundByItsAuthorAndOperationID(t *testing.T) {
	withdrawal := grantChange(Withdrawn, "os:b")
	grants := grantsFor("os:b", "os:a").With(withdrawal).With(grantChange(Given, "os:b"))

	found := grants.Of("os:owner", withdrawal.OperationID)

	require.NotNil(t, found, "the change was not found")
	assert.Equal(t, 3, found.Seq, "the wrong change was found")
	assert.Nil(t, grants.Of("os:other", withdrawal.OperationID), "another author's change was found")
}

func TestSaveGrantsRequiresTheCurrentDigest(t *testing.T) {
	f := newFolder(t)
	current, err := f.SaveGrants(authority.Digest{}, grantsFor("os:a"))
	require.NoError(t, err)

	_, err = f.SaveGrants(authority.Digest{}, grantsFor("os:b"))
	assert.ErrorIs(t, err, ErrGrantsStale)

	_, err = f.SaveGrants(current, grantsFor("os:a", "os:b"))
	assert.NoError(t, err, "the current digest was refused")
}

// Each file has a valid checksum, but no sequence of commands can produce it.
func TestInconsistentGrantsAreRefusedAndNotOverwritten(t *testing.T) {
	for name, edit := range map[string]func(g *Grants){
		"unknown schema":      func(g *Grants) { g.SchemaVersion = "another_grants_v1" },
		"another Goal":        func(g *Grants) { g.GoalID = "other" },
		"given twice":         func(g *Grants) { *g = g.With(grantChange(Given, "os:a")) },
		"withdrawn, not held": func(g *Grants) { *g = g.With(grantChange(Withdrawn, "os:z")) },
		"gap in the sequence": func(g *Grants) { g.Changes[1].Seq = 3 },
		"unknown kind":        func(g *Grants) { g.Changes[1].Change = "lent" },
		"no principal":        func(g *Grants) { g.Changes[1].Principal = "" },
		"no author":           func(g *Grants) { g.Changes[1].By = "" },
		"no operation id":     func(g *Grants) { g.Changes[1].OperationID = "" },
		"removed change":      func(g *Grants) { g.Changes = g.Changes[1:] },
	} {
		t.Run(name, func(t *testing.T) {
			f := newFolder(t)
			grants := grantsFor("os:a", "os:b")
			edit(&grants)
			path := filepath.Join(f.Dir(), "grants.json")
			require.NoError(t, grantsFormat.write(path, grants))
			before := fixture.TreeHash(t, f.Dir())

			loaded, digest, err := f.LoadGrants()
			requireTampered(t, err, path)
			assert.Nil(t, loaded.Current("os:b"), "a refused file confers a grant")

			_, err = f.SaveGrants(digest, grantsFor("os:a"))
			requireTampered(t, err, path)

			_, err = f.Verify()
			requireTampered(t, err, path)
			fixture.Unchanged(t, f.Dir(), before)
		})
	}
}
