package health

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestOnlyWarningsThatTheOwnerCanEndFail(t *testing.T) {
	for code, fails := range map[string]bool{
		"server_lost":       false,
		"consumer_behind":   false,
		"no_space":          true,
		"journal_too_large": true,
		"state_file_edited": true,
		"":                  true,
	} {
		health := Health{Warnings: []Warning{{Reason: code, Summary: "something"}}}
		assert.Equal(t, fails, HasFailingWarning(health), "a warning with the code %q", code)
	}
}
