package markdown

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// Lease is the task_lease_v0 record in one lease file. No defaults are added: a field that an older LoopX
// did not write is absent from Record.
type Lease struct {
	File   string // name in the lease folder
	TodoID string
	Record authority.Canonical // the whole record, unknown keys included
}

func (l Lease) text(key string) string { return canonical.Text(canonical.Member(l.Record, key)) }

// Status is active or released; an expired lease stays active in its file.
func (l Lease) Status() string { return l.text("status") }

// Owner is the agent that holds the lease.
func (l Lease) Owner() string { return l.text("owner") }

// Epoch is the lease epoch, or 1 for an old record that has none.
func (l Lease) Epoch() int64 { return l.number("lease_epoch", 1) }

// Version is the record's change counter, or 0 if it has none.
func (l Lease) Version() int64 { return l.number("version", 0) }

func (l Lease) number(key string, missing int64) int64 {
	n, err := strconv.ParseInt(string(canonical.Member(l.Record, key)), 10, 64)
	if err != nil {
		return missing
	}
	return n
}

// Expires returns when an active lease ends. ok is false if the record has no valid expiry time.
func (l Lease) Expires() (at time.Time, ok bool) {
	at, err := time.Parse(time.RFC3339, l.text("expires_at"))
	return at, err == nil
}

var (
	leaseName        = lazyRegexp(`^[A-Za-z0-9_-][A-Za-z0-9_.-]*\.json$`)
	residueName      = lazyRegexp(`^\..+\.[0-9]+\.tmp$`)
	lockName         = lazyRegexp(`\.lock(\.incidents\.jsonl|\.holder(\.json)?)?$|\.ts-effect\.lock`)
	lifecycleFolders = []string{".lifecycle-operations", ".lifecycle-fences"}
)

// parseLeases parses the entries of a lease folder. Only a regular file with a name of LoopX's form is a
// lease. Every other entry gets a finding, except LoopX's locks and lifecycle folders. Links are not
// followed.
func parseLeases(goal string, entries []LeaseEntry) ([]Lease, []Finding) {
	var leases []Lease
	var findings []Finding
	for _, e := range entries {
		if isLockOrLifecycleFolder(e) {
			continue
		}
		code, weight, detail := classifyLeaseEntry(e)
		if code != "" {
			findings = append(findings, Finding{Code: code, Weight: weight, File: e.Name, Detail: detail})
			continue
		}
		lease, found := parseLease(goal, e)
		if found != nil {
			findings = append(findings, *found)
			continue
		}
		leases = append(leases, lease)
	}
	slices.SortFunc(leases, func(a, b Lease) int { return canonical.CompareKeys(a.TodoID, b.TodoID) })
	return leases, findings
}

// isLockOrLifecycleFolder reports whether an entry is one of LoopX's locks or lifecycle folders.
func isLockOrLifecycleFolder(e LeaseEntry) bool {
	return slices.Contains(lifecycleFolders, e.Name) && e.Folder || lockName().MatchString(e.Name)
}

// classifyLeaseEntry returns the finding for an entry of the lease folder. The code is "" if the entry is a lease.
func classifyLeaseEntry(e LeaseEntry) (code string, weight Weight, detail string) {
	switch {
	case isLockOrLifecycleFolder(e):
		return CodeLeaseStranger, Note, "LoopX's own lock or lifecycle folder; it is not a lease"
	case residueName().MatchString(e.Name):
		return CodeLeaseResidue, Note, "left by a writer that died; LoopX ignores it"
	case !strings.HasSuffix(e.Name, ".json"):
		return CodeLeaseStranger, Note, "the name is not that of a lease; the file is left alone"
	case !e.Regular:
		return CodeLeaseNotRegular, Blocking, "a link or a folder under a lease's name is not followed"
	case !leaseName().MatchString(e.Name):
		return CodeLeaseName, Blocking, "not a name that LoopX gives to a lease"
	}
	return "", Note, ""
}

func parseLease(goal string, e LeaseEntry) (Lease, *Finding) {
	refuse := func(code, key, detail string) (Lease, *Finding) {
		return Lease{}, &Finding{Code: code, Weight: Blocking, File: e.Name, TodoID: strings.TrimSuffix(e.Name, ".json"), Key: key, Detail: detail}
	}
	value, err := canonical.Append(nil, e.Bytes)
	if err != nil || canonical.Kind(value) != canonical.Object {
		return refuse(CodeLeaseMalformed, "", "a lease file is not a whole JSON object")
	}
	lease := Lease{File: e.Name, Record: value, TodoID: strings.TrimSuffix(e.Name, ".json")}
	m := canonical.MapOf(value)
	switch {
	case lease.text("todo_id") != lease.TodoID:
		return refuse(CodeLeaseTodoDiffers, "todo_id", "the record names another Todo than its file")
	case lease.text("goal_id") != goal:
		return refuse(CodeLeaseGoalDiffers, "goal_id", "the record names another Goal")
	case m["schema_version"] != nil && lease.text("schema_version") != "task_lease_v0":
		return refuse(CodeLeaseSchema, "schema_version", "this tool does not know its schema")
	case lease.Status() != "active" && lease.Status() != "released":
		return refuse(CodeLeaseStatus, "status", "neither active nor released")
	}
	for _, key := range []string{"version", "lease_epoch", "acquire_ttl_seconds"} {
		if m[key] != nil && canonical.Kind(m[key]) != canonical.Number {
			return refuse(CodeLeaseNumber, key, "not a number")
		}
	}
	if hasUnsafeNumber(value) {
		return refuse(CodeLeaseNumber, "", "a number that is not an integer below 2^53")
	}
	return lease, nil
}

var safeInteger = lazyRegexp(`^-?[0-9]{1,15}$`)

// hasUnsafeNumber reports whether canonical JSON has a number that Python and JavaScript may read differently.
func hasUnsafeNumber(value []byte) bool {
	switch canonical.Kind(value) {
	case canonical.Number:
		return !safeInteger().MatchString(string(value))
	case canonical.Array:
		return slices.ContainsFunc(slices.Collect(canonical.Elements(value)), hasUnsafeNumber)
	case canonical.Object:
		for _, member := range canonical.Members(value) {
			if hasUnsafeNumber(member) {
				return true
			}
		}
	}
	return false
}

// activeLeaseFinding describes a lease that is marked active, and returns nil for any other. LoopX never
// marks a lease as expired. An expired lease is moved unchanged, because the operator's confirmation that
// writers are stopped covers its agent.
func activeLeaseFinding(l Lease, now time.Time) *Finding {
	if l.Status() != "active" {
		return nil
	}
	// The idempotency key is the agent's credential, so the shareable detail has only a digest of it.
	key := l.text("idempotency_key")
	f := &Finding{Code: CodeLeaseActive, Weight: Blocking, File: l.File, TodoID: l.TodoID, Value: key}
	who := "owner " + l.Owner() + ", key sha256:" + authority.DigestOf([]byte(key)).String()[:12] + ", expires " + l.text("expires_at")
	clock := ", clock " + now.UTC().Format(time.RFC3339)
	at, ok := l.Expires()
	f.Detail = "a lease runs for another " + at.Sub(now).Round(time.Second).String() + ": " + who + clock
	switch {
	case !ok:
		f.Code, f.Detail = CodeLeaseExpiry, "a lease is active, and its end cannot be read: "+who+clock
	case !at.After(now):
		f.Code, f.Weight, f.Detail = CodeLeaseExpired, Note, "expired and still marked active: "+who
	}
	return f
}
