package fence

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
)

func TestActiveShadowHoldsUntilPromoted(t *testing.T) {
	for name, c := range map[string]struct {
		missing func(authority.Place) string
		detail  string
	}{
		"promoted":    {},
		"capturing":   {authority.Place.WriterFence, "is active"},
		"interrupted": {authority.Place.Journal, "did not finish"},
	} {
		p := newPlace(t)
		writeFile(t, filepath.Join(p.ShadowManagement(), "state.json"), `{"status":"active"}`)
		if c.missing != nil {
			if err := os.Remove(c.missing(p)); err != nil {
				t.Fatal(err)
			}
		}
		remarks, err := Around(p, Registration{})
		held := len(remarks) == 1 && remarks[0].Code == "shadow_capture_active" && !remarks[0].Acceptable && strings.Contains(remarks[0].Detail, c.detail)
		if err != nil || held != (c.missing != nil) || !held && len(remarks) > 0 {
			t.Errorf("%s: %+v, %v", name, remarks, err)
		}
	}
}

func TestDisabledRemoteAuthorityIsNoHold(t *testing.T) {
	for value, want := range map[string]bool{`null`: false, `{"enabled": false, "endpoint": "x"}`: false, `{"enabled": true}`: true, `{"host": "b"}`: true} {
		path := filepath.Join(t.TempDir(), "registry.json")
		writeFile(t, path, `{"goals": [{"id": "g", "remote_authority": `+value+`}]}`)
		if r, err := ReadRegistry(path, "g"); err != nil || r.Remote != want {
			t.Errorf("%s: %+v, %v", value, r, err)
		}
	}
}
