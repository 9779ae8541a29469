package loopx

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
)

func TestDifference(t *testing.T) {
	const open = `{"status":"open","todo_id":"a"}`
	const todos = `[` + open + `,{"archive_state":"archive","todo_id":"b"}]`
	at := authority.Head{Cursor: 7, Revision: "r7", Projection: []byte(`{"leases":[],"todos":` + todos + `}`)}
	good := fmt.Sprintf(`{"todos":[%s],"authority_read":{"cursor":"7","provider_revision":"r7","todo_read_model":{"records_sha256":"%x"}}}`, open, sha256.Sum256([]byte(todos)))
	for _, c := range []struct{ from, to, want string }{
		{`"status"`, `"claimed_by":null,"status"`, ""},
		{"authority_read", "other", "Markdown files instead"},
		{`"7"`, `"6"`, "revision"},
		{"r7", "other", "revision"},
		{`sha256":"`, `sha256":"0`, "digest"},
		{open, "", "does not list a"},
		{"open", "done", "another status"},
		{open, open + `,{"todo_id":"c"}`, "lists c"},
	} {
		var r Reply
		if err := json.Unmarshal([]byte(strings.Replace(good, c.from, c.to, 1)), &r); err != nil {
			t.Fatal(err)
		}
		if got := r.Difference(authority.KindSQLite, at); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s as %s: %q", c.from, c.to, got)
		}
	}
}
