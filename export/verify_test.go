package export_test

import (
	"bytes"
	"cmp"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/export"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// tamperedArchive is a case in the fixture archive-tampered.
type tamperedArchive struct {
	Case           string
	Status, Reason string // from LoopX's own verify command
	Text           string `json:"archive"`
	Binary         []byte `json:"archive_base64"` // replaces a Text that is not UTF-8
}

func (c tamperedArchive) prove(t *testing.T) error {
	t.Helper()
	content := cmp.Or(string(c.Binary), c.Text)
	_, err := export.VerifyFile(t.Context(), writeTempFile(t, []byte(content)))
	return err
}

// harmlessCase adds two operations that cancel out to a delta, and changes no row.
const harmlessCase = "resigned-tx-delta-longer"

// LoopX itself accepts some of these archives.
func TestTamperedArchiveIsRefusedAtTheChangedLine(t *testing.T) {
	for _, c := range fixture.Lines[tamperedArchive](t, "archive-tampered", "cases.jsonl") {
		if c.Case == harmlessCase {
			continue
		}
		t.Run(c.Case, func(t *testing.T) {
			want, ok := tamperedLocations[c.Case]
			require.True(t, ok, "the case is missing from tamperedLocations")

			err := c.prove(t)

			var refused *export.LineError
			require.ErrorAs(t, err, &refused, "LoopX answered: %s %s", c.Status, c.Reason)
			assert.ErrorIs(t, err, authority.ErrFailed)
			got := location{refused.Line, refused.Refusal.Cursor, refused.Refusal.Field}
			assert.Equal(t, want, got, "the wrong location is named in %q", err)
		})
	}
}

func TestEquivalentDeltaIsAccepted(t *testing.T) {
	cases := fixture.Lines[tamperedArchive](t, "archive-tampered", "cases.jsonl")
	i := slices.IndexFunc(cases, func(c tamperedArchive) bool { return c.Case == harmlessCase })
	require.NotEqual(t, -1, i, "the fixture has no case %s", harmlessCase)
	require.Equal(t, "verified", cases[i].Status, "LoopX refused the archive")

	assert.NoError(t, cases[i].prove(t))
}

func flipBits(content []byte, offset int, mask byte) []byte {
	changed := bytes.Clone(content)
	changed[offset] ^= mask
	return changed
}

func requireDamageRefused(t *testing.T, content []byte, damage string, offset int) {
	t.Helper()
	_, err := export.ProveBytes(t.Context(), content)
	require.ErrorAs(t, err, new(*export.LineError), "%s at offset %d was not found", damage, offset)
}

func TestAnyDamagedByteInASmallArchiveIsRefused_Slow(t *testing.T) {
	intact := fixture.Read(t, "archive-tampered", archiveName)
	for i := 0; i < len(intact); i += fixture.Scale(7, 1) {
		for _, mask := range []byte{1, 4, 32, 128} {
			requireDamageRefused(t, flipBits(intact, i, mask), "a flipped bit", i)
		}
		requireDamageRefused(t, intact[:i], "a truncation", i)
		requireDamageRefused(t, slices.Concat(intact[:i], intact[i+1:]), "a dropped byte", i)
		requireDamageRefused(t, slices.Concat(intact[:i+1], intact[i:]), "a doubled byte", i)
	}
}

func TestDamagedBytesThroughoutALargeArchiveAreRefused_Slow(t *testing.T) {
	const samples = 60
	for _, name := range []string{"archive-goal-file-v1", "archive-traps-sqlite"} {
		t.Run(name, func(t *testing.T) {
			intact := fixture.Read(t, name, archiveName)
			for i := 0; i < len(intact); i += len(intact)/samples + 1 {
				requireDamageRefused(t, flipBits(intact, i, byte(1+i%7)), "a changed byte", i)
			}
		})
	}
}

type location struct {
	line   int
	cursor authority.Cursor // 0 outside the transactions
	field  string
}

// tamperedLocations says where each case must be refused. A plain edit is found
// by the line's digest. In the "resigned" cases the digests were recomputed, so
// the edit is found in its own field or by the revision, which in a journal is a
// digest of the row.
var tamperedLocations = map[string]location{
	"after-seal":                       {7, 0, ""},
	"array":                            {4, 3, ""},
	"bad-utf8":                         {4, 3, "sha256"},
	"blank-line-end":                   {7, 0, ""},
	"blank-line-first":                 {1, 0, ""},
	"blank-line-middle":                {5, 4, ""},
	"bom":                              {1, 0, ""},
	"crlf":                             {1, 0, ""},
	"dropped":                          {4, 3, "previous_sha256"},
	"duplicate-key":                    {2, 1, ""},
	"empty":                            {1, 0, ""},
	"escapes":                          {1, 0, ""},
	"header-and-seal":                  {2, 1, "cursor"},
	"header-cursor":                    {1, 0, "sha256"},
	"header-goal_id":                   {1, 0, "sha256"},
	"header-kind":                      {1, 0, "sha256"},
	"header-only":                      {2, 1, ""},
	"header-projection_sha256":         {1, 0, "sha256"},
	"header-provider_revision":         {1, 0, "sha256"},
	"header-schema_version":            {1, 0, "sha256"},
	"header-sha256":                    {1, 0, "sha256"},
	"header-source_provider":           {1, 0, "sha256"},
	"header-store_identity":            {1, 0, "sha256"},
	"header-twice":                     {2, 1, "kind"},
	"newline-only":                     {1, 0, ""},
	"no-final-newline":                 {6, 0, ""},
	"no-header":                        {1, 0, "kind"},
	"no-seal":                          {6, 0, ""},
	"not-json":                         {4, 3, ""},
	"nul-end":                          {7, 0, ""},
	"repeated":                         {5, 4, "previous_sha256"},
	"resigned-dropped":                 {4, 3, "cursor"},
	"resigned-header-cursor-3":         {5, 0, "cursor"},
	"resigned-header-cursor-5":         {6, 5, "cursor"},
	"resigned-header-cursor-number":    {1, 0, "cursor"},
	"resigned-header-extra":            {1, 0, ""},
	"resigned-header-goal":             {2, 1, "delta"},
	"resigned-header-goal-blank":       {1, 0, "goal_id"},
	"resigned-header-identity-shape":   {1, 0, "store_identity"},
	"resigned-header-nokv":             {1, 0, "store_identity"},
	"resigned-header-projection":       {6, 0, "projection_sha256"},
	"resigned-header-provider":         {1, 0, "source_provider"},
	"resigned-header-revision":         {6, 0, "provider_revision"},
	"resigned-header-schema":           {1, 0, "schema_version"},
	"resigned-header-sqlite":           {1, 0, "store_identity"},
	"resigned-last-tx-revision":        {5, 4, "provider_revision"},
	"resigned-seal-cursor":             {6, 0, "cursor"},
	"resigned-seal-extra":              {6, 0, ""},
	"resigned-seal-projection":         {6, 0, "projection_sha256"},
	"resigned-swapped":                 {4, 3, "cursor"},
	"resigned-tx-cursor-03":            {4, 3, "cursor"},
	"resigned-tx-cursor-5":             {4, 3, "cursor"},
	"resigned-tx-delta-extra-key":      {4, 3, "delta"},
	"resigned-tx-delta-missing-target": {4, 3, "delta"},
	"resigned-tx-delta-schema":         {4, 3, "delta"},
	"resigned-tx-events-object":        {4, 3, "events"},
	"resigned-tx-events-other":         {4, 3, "provider_revision"},
	"resigned-tx-events-strings":       {4, 3, "events[0]"},
	"resigned-tx-extra":                {4, 3, ""},
	"resigned-tx-goal":                 {4, 3, "projection_sha256"},
	"resigned-tx-kind":                 {4, 3, "kind"},
	"resigned-tx-missing":              {4, 3, "receipts"},
	"resigned-tx-operation-blank":      {4, 3, "operation_id"},
	"resigned-tx-operation-other":      {4, 3, "provider_revision"},
	"resigned-tx-operation-twice":      {4, 3, "operation_id"},
	"resigned-tx-previous":             {4, 3, "previous_sha256"},
	"resigned-tx-projection":           {4, 3, "projection_sha256"},
	"resigned-tx-projection-upper":     {4, 3, "projection_sha256"},
	"resigned-tx-receipts-other":       {4, 3, "provider_revision"},
	"resigned-tx-revision":             {4, 3, "provider_revision"},
	"seal-cursor":                      {6, 0, "sha256"},
	"seal-early":                       {5, 4, "previous_sha256"},
	"seal-kind":                        {6, 0, "sha256"},
	"seal-previous_sha256":             {6, 0, "sha256"},
	"seal-projection_sha256":           {6, 0, "sha256"},
	"seal-sha256":                      {6, 0, "sha256"},
	"sorted-keys":                      {1, 0, ""},
	"spaces":                           {1, 0, ""},
	"spaces-end":                       {7, 0, ""},
	"swapped":                          {4, 3, "previous_sha256"},
	"truncated-at-line":                {5, 4, ""},
	"truncated-half":                   {4, 3, ""},
	"tx-cursor":                        {4, 3, "sha256"},
	"tx-delta":                         {4, 3, "sha256"},
	"tx-events":                        {4, 3, "sha256"},
	"tx-kind":                          {4, 3, "sha256"},
	"tx-operation_id":                  {4, 3, "sha256"},
	"tx-previous_sha256":               {4, 3, "sha256"},
	"tx-projection_sha256":             {4, 3, "sha256"},
	"tx-provider_revision":             {4, 3, "sha256"},
	"tx-receipts":                      {4, 3, "sha256"},
	"tx-sha256":                        {4, 3, "sha256"},
}
