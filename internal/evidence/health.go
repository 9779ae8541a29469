package evidence

import "time"

// healthSchema is the schema of health.json. Older bundles lack that file.
const healthSchema = "loopx_migrate_health_v1"

// Health records whether agents could work when the bundle was made. It holds only codes, because sentences may
// quote LoopX or name a path.
type Health struct {
	SchemaVersion string   `json:"schema_version"` // set by Contents.Files
	Answer        string   `json:"agents_can_work"`
	Reason        string   `json:"reason_code,omitempty"`
	Warnings      []string `json:"warnings,omitempty"`
	// LoopX is the installed release. Check is "passed" or "failed" if it was run on the Goal, at CheckedAt.
	LoopX     string    `json:"loopx,omitempty"`
	Check     string    `json:"loopx_check,omitempty"`
	CheckedAt time.Time `json:"loopx_checked_at,omitzero"`
}
