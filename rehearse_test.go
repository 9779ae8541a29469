package migrate_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/system/testlimit"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
	"github.com/loopx-project/loopx-migrate/rehearsal"
)

func TestRehearsalCountsForTheCutover(t *testing.T) {
	t.Parallel()
	goal := open(t)
	goal.Flow.LoopX = nil
	before := fixture.TreeHash(t, goal.Flow.Place.Root())
	request := toSQLite
	request.Demand.File = filepath.Join(t.TempDir(), "result.json")
	request.Demand.Required = true
	options := migrate.RehearsalOptions{Output: request.Demand.File, Workload: rehearsal.FromHead(1, nil)}

	result, err := goal.Rehearse(t.Context(), options)

	require.NoError(t, err)
	assert.Equal(t, evidence.Passed, result.Report.Result)
	fixture.Unchanged(t, goal.Flow.Place.Root(), before)
	assert.Equal(t, migrate.SQLite, apply(t, goal, request).Authority())
}

func TestRehearsalThatDoesNotPassIsAnErrorWithItsReport(t *testing.T) {
	t.Parallel()
	options := migrate.RehearsalOptions{
		MaxStall: 1,
		Workload: rehearsal.FromHead(1, nil),
		Output:   filepath.Join(t.TempDir(), "result.json"),
	}

	result, err := open(t).Rehearse(t.Context(), options)

	refused(t, err, "rehearsal_incomplete")
	require.NotNil(t, result.Report)
	assert.FileExists(t, options.Output)
}

func TestBadRehearsalOptionsHaveNoEffect(t *testing.T) {
	t.Parallel()
	goal := open(t)
	root, copies := goal.Flow.Place.Root(), t.TempDir()
	nowhere := "postgres:///loopx?host=" + t.TempDir()
	before := fixture.TreeHash(t, root)
	for name, c := range map[string]struct {
		options migrate.RehearsalOptions
		want    string
	}{
		"mistyped arm":          {migrate.RehearsalOptions{Arms: []authority.Kind{"sqlite", "postgress"}}, "flag_value"},
		"server without an arm": {migrate.RehearsalOptions{Server: nowhere}, "flag_without_effect"},
		"file as the server":    {migrate.RehearsalOptions{Server: "sqlite:copy.db"}, "store_url_invalid"},
		"existing result":       {migrate.RehearsalOptions{Output: copies}, "place_taken"},
		"copies in the source":  {migrate.RehearsalOptions{WorkDir: root}, "rehearsal_on_production"},
		"copies in production": {
			migrate.RehearsalOptions{WorkDir: copies, Production: []string{copies}}, "rehearsal_on_production"},
	} {
		t.Run(name, func(t *testing.T) {
			result, err := goal.Rehearse(t.Context(), c.options)

			refused(t, err, c.want)
			assert.Nil(t, result.Report, "it ran")
			fixture.Unchanged(t, root, before)
		})
	}
}

// newInstalledDatabase returns the URL, with a password, of a new database that has the schema.
func newInstalledDatabase(t *testing.T) string {
	t.Helper()
	db := pgtest.New(t)
	options := pgstore.InstallOptions{Identity: pgstore.NewIdentity()}
	_, err := pgstore.Install(t.Context(), pgstore.Server{DSN: db.DSN(pgtest.Admin)}, options)
	require.NoError(t, err)
	return db.URL(pgtest.Admin, 0)
}

func TestRehearsalTakesAGivenServerUnlessItIsProduction_Slow(t *testing.T) {
	production, spare := newInstalledDatabase(t), newInstalledDatabase(t)
	root := filepath.Join(fixture.ShortCopy(t, "goal-file-v1"), "runtime")
	configured, err := migrate.Open(migrate.Options{RuntimeRoot: root, LoopX: "none", Postgres: production})
	require.NoError(t, err)
	options := migrate.RehearsalOptions{
		Arms:     []authority.Kind{migrate.PostgreSQL},
		Workload: rehearsal.FromHead(1, nil),
		Server:   production,
	}

	_, err = configured.Rehearse(t.Context(), options)
	refused(t, err, "rehearsal_on_production")

	options.Production = []string{production}
	_, err = open(t).Rehearse(t.Context(), options)
	refused(t, err, "rehearsal_on_production")

	options.Server = spare
	_, err = configured.Rehearse(t.Context(), options)
	assert.NoError(t, err, "another database was refused")
}

// buildProgramOfManual builds the first Go text of docs/reference/go-api.md in a module outside the checkout.
func buildProgramOfManual(t *testing.T) string {
	t.Helper()
	page, err := os.ReadFile("docs/reference/go-api.md")
	require.NoError(t, err)
	_, text, _ := strings.Cut(string(page), "```go\n")
	text, _, _ = strings.Cut(text, "```")
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "main.go"), []byte(text), 0o600))
	runInOtherModule(t, dir, "build", "-buildvcs=false", testlimit.LinkerFlag, "-o", "mover", ".")
	return filepath.Join(dir, "mover")
}

func TestProgramOfTheManualMovesToPostgreSQLAndBack_Slow(t *testing.T) {
	path := buildProgramOfManual(t)
	program := exec.Command(path)
	program.Dir = filepath.Join(fixture.ShortCopy(t, "goal-file-v1"), "project")
	program.Env = append(os.Environ(),
		"DATABASE_URL="+newInstalledDatabase(t), "HOME="+t.TempDir(), "PATH=/usr/bin:/bin", "LOOPX_REGISTRY=")

	out, err := program.CombinedOutput()

	require.NoError(t, err, "%s", out)
	assert.Equal(t, "promoted to postgresql\nrolled_back to file\n", string(out))
}

func TestRehearsalErrorsNameTheOptionsOfTheAPI(t *testing.T) {
	t.Parallel()
	for want, options := range map[string]migrate.RehearsalOptions{
		"RehearsalOptions.Output": {Output: filepath.Join(t.TempDir(), "missing", "result.json")},
		"RehearsalOptions.Server": {Server: "postgres://localhost/unused"},
		"RehearsalOptions.Arms":   {Arms: []authority.Kind{"sqlight"}},
	} {
		_, err := open(t).Rehearse(t.Context(), options)

		var refusal *migrate.Error
		require.ErrorAs(t, err, &refusal)
		assert.Same(t, refusal, err, "a type assertion would fail")
		assert.Contains(t, err.Error(), want)
		assert.NotContains(t, refusal.Sentence+refusal.Remedy, "--")
	}
}

func TestRefusalOfALegacyArmNamesTheOption(t *testing.T) {
	t.Parallel()
	options := migrate.RehearsalOptions{Arms: []authority.Kind{authority.KindLegacy, migrate.SQLite}}

	_, err := open(t).Rehearse(t.Context(), options)

	var refusal *migrate.Error
	require.ErrorAs(t, err, &refusal)
	assert.Regexp(t, "remove that arm from RehearsalOptions.Arms$", refusal.Remedy)
}
