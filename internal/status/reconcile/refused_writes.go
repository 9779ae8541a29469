package reconcile

import (
	"context"
	"os"
	"regexp"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/goal/writable"
	"github.com/loopx-project/loopx-migrate/internal/loopx/hook"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/login"
)

// Symptom is a fault that a command has met although it could read the Goal's database.
type Symptom struct {
	Cause diagnosis.Cause
	// IsAbsentAt reports whether a connection to url does not have the fault. It may be nil.
	IsAbsentAt func(url string) bool
}

// readOnlyOption matches default_transaction_read_only, in which PostgreSQL also takes capitals and dashes.
var readOnlyOption = regexp.MustCompile(`(?i)read[_-]only`)

// FindInputBehind returns the input that causes a symptom, or nil if agents may have it too.
func (d DatabaseCheck) FindInputBehind(ctx context.Context, symptom Symptom) *login.ShellError {
	if d.Err != nil || !d.used.hasStore() {
		return d.Err
	}
	changing := pgurl.VariablesThatChange(d.used.url, d.recordedURL)
	setsReadOnly := slices.Contains(changing, "PGOPTIONS") && readOnlyOption.MatchString(os.Getenv("PGOPTIONS"))
	switch {
	case symptom.Cause.Condition == diagnosis.ReadOnly && !d.used.now.Standby && setsReadOnly:
		d.finding = symptom.Cause
		d.inputs = shellInputs{variables: []string{"PGOPTIONS"}}
		d.reportInputs()
	case symptom.IsAbsentAt == nil, d.isRootACopy():
	case d.inputs.url != "":
		d.findDatabase(ctx)
		hasGoal := d.found.now.End.Cursor > 0 || d.isUnselected
		if d.found.url != "" && hasGoal && symptom.IsAbsentAt(d.found.url) {
			d.reportURL(WrongShell, symptom.Cause)
		}
	case d.foundByHook && symptom.Cause.Condition != diagnosis.Login && symptom.IsAbsentAt(d.found.url):
		d.Err = &login.ShellError{
			Cause:  "only the hook's URL takes writes; at the recorded one, " + symptom.Cause.What,
			Remedy: symptom.Cause.Remedy,
		}
		if d.used.now.Standby {
			d.Err.Remedy = d.AdviseRecording(d.hookURL)
		}
	}
	return d.Err
}

// FindObstacleOfHook returns what refuses the hook's writes to the database that the command has read, or nil. It asks
// nothing if the command has connected as the hook does.
func (d DatabaseCheck) FindObstacleOfHook(ctx context.Context) *writable.Finding {
	if d.hook != isSameOne || d.hookURL == "" || pgurl.Equivalent(pgurl.Effective(d.used.url), d.hookURL) {
		return nil
	}
	if d.isRootACopy() {
		return nil
	}
	there := *d.g
	if there.Server = LoginOfHook(d.hookURL); there.Server == "" {
		return hook.CurrentUser().Locate(ctx, d.recordedURL, d.store.Tenant).Obstacle
	}
	report, _ := writable.Server(ctx, &there, d.store) // the check of the hook's login reports an error
	return report.Obstacle
}
