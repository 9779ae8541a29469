package evidence

// integritySchema is the schema of integrity.json. Older bundles lack that file.
const integritySchema = "loopx_migrate_integrity_v1"

// Integrity records what manifest verify found when the bundle was made.
type Integrity struct {
	SchemaVersion string    `json:"schema_version"` // set by Contents.Files
	Findings      []Finding `json:"findings"`
}

// Finding is the state of one store or file that the manifest has a digest for.
type Finding struct {
	// Part is "source", "target", "quarantine", "frozen", "archive" or "translation". What names it for people.
	Part  string `json:"part,omitempty"`
	What  string `json:"what"`
	Where string `json:"where,omitempty"` // relative to the runtime root
	// State is "intact", "changed", "missing", "pruned", or "unread" with the cause in Reason. A store that has
	// only lost later commits is "changed", with the reason "commits_missing".
	State  string `json:"state"`
	Reason string `json:"reason_code,omitempty"`
}
