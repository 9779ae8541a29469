package rehearsal

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
)

func TestMessagesWithPrivateContentStayOutOfTheResult(t *testing.T) {
	const substitute = "code"
	r := &run{dir: "/tmp/copies", private: evidence.Private{Texts: []string{"Paint the fence"}}}
	for message, want := range map[string]string{
		"open /tmp/copies/file/x: denied":      "open COPIES/file/x: denied",
		"open /home/ana/x: denied":             substitute,
		"dial postgres://db/loopx: no route":   substitute,
		`cannot parse "Paint the fence" again`: substitute,
	} {
		got := r.shareableMessage(message, substitute)
		assert.Equal(t, want, got, "wrong shareable form of %q", message)
	}
}
