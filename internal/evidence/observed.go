package evidence

import (
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// Observed is the Goal's state when the bundle was made. It is needed because the manifest ends with the last
// command, and a retired store may have been written to since.
type Observed struct {
	At time.Time `json:"at"`
	// Authority is the store that took writes. If none did, it is empty and Blocked gives the reason.
	Authority authority.Kind `json:"authority,omitempty"`
	Blocked   string         `json:"blocked,omitempty"`
	Trips     []Trip         `json:"trips,omitempty"`
	// Unread is the reason why the retired store could not be read, empty when it was.
	Unread string `json:"unread,omitempty"`
}

// Trip is a write to a fenced or retired store.
type Trip struct {
	Where       string           `json:"where"` // relative to the runtime root
	Cursor      authority.Cursor `json:"cursor,omitempty"`
	OperationID string           `json:"operation_id,omitempty"`
	Detail      string           `json:"detail"`
}

// validateObservedFile rejects a file that is not a valid observed.json.
func validateObservedFile(f File) error {
	var o Observed
	if err := canonical.DecodeStrict(f.Content, &o); err != nil || o.At.IsZero() {
		return &BundleError{File: f.Name, Detail: "it is not what this program writes"}
	}
	return nil
}
