package markdown

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestOnlyWordsBeyondTheListedTextChangeAClass(t *testing.T) {
	const waits = " Do not start until noon."
	long := strings.Repeat(" and the stairs", 40)
	for name, c := range map[string]struct{ text, metadata, want string }{
		"waiting at the end":       {"Rewire" + long + waits, "", "advancement_task continuous_monitor"},
		"work at the end":          {"Watch" + long + ": fix it", "", "continuous_monitor advancement_task"},
		"waiting at the beginning": {"Rewire." + waits + long, "", ""},
		"many bytes":               {strings.Repeat("梯", 400) + waits, "", ""},
		"a stated class":           {"Rewire" + long + waits, "task_class=advancement_task", ""},
		"a kind of action":         {"Rewire" + long + waits, "action_kind=fix", ""},
	} {
		state := "## Agent Todo\n\n- [ ] " + c.text + "\n  <!-- loopx:todo todo_id=todo_hall " + c.metadata + " -->\n"
		got := ""
		for _, r := range Inspect(Files{Goal: "shop", State: []byte(state)}, time.Time{}).Reclassifications() {
			got += r.InMarkdown + " " + r.InStore
		}
		assert.Equal(t, c.want, got, name)
	}
}
