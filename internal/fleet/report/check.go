package report

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/evidence/page"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// Checked is the result of verifying a report.
type Checked struct {
	Index    Index `json:"index"`
	Evidence int   `json:"evidence"` // number of evidence bundles
	// Unproved lists the evidence pages that differ from what this release renders from the same bundle. Either
	// another release rendered them, or they misrepresent their bundle.
	Unproved []string `json:"unproved_pages,omitempty"`
}

// Check verifies a report using only its own files. It returns an *AlteredError for each part that has changed.
func Check(dir string) (c Checked, altered []error, err error) {
	if _, err := os.Stat(dir); err != nil {
		return c, nil, err // a mistyped folder name is not an altered report
	}
	text, err := system.ReadFile(filepath.Join(dir, indexName))
	if errors.Is(err, fs.ErrNotExist) {
		return c, []error{&AlteredError{indexName, "it is missing"}}, nil
	}
	if err != nil {
		return c, nil, err
	}
	if c.Index, err = parseIndex(text); err != nil {
		return c, []error{err}, nil
	}
	items, err := loadRequests(dir)
	if err != nil {
		return c, []error{err}, nil
	}
	for _, part := range c.Index.Parts {
		if err := c.verifyListedFile(dir, part, items); err != nil {
			altered = append(altered, err)
		}
	}
	return c, append(altered, unlistedFiles(dir, c.Index.Parts)...), nil
}

// loadRequests returns the requests in the report's record, keyed by the folder of their evidence.
func loadRequests(dir string) (map[string]fleet.Item, error) {
	text, err := system.ReadFile(filepath.Join(dir, recordName))
	if err != nil {
		return nil, &AlteredError{recordName, "it cannot be read"}
	}
	var record fleet.Record
	if err := json.Unmarshal(text, &record); err != nil {
		return nil, &AlteredError{recordName, "it is no record of a plan"}
	}
	items := map[string]fleet.Item{}
	for _, i := range record.Requests {
		items[goalsDir+"/"+evidenceFolder(i)] = i
	}
	return items, nil
}

func (c *Checked) verifyListedFile(dir string, part Part, items map[string]fleet.Item) error {
	if !filepath.IsLocal(filepath.FromSlash(part.Name)) {
		return &AlteredError{indexName, "it names a file outside of the report"}
	}
	text, err := system.ReadFile(filepath.Join(dir, filepath.FromSlash(part.Name)))
	switch {
	case err != nil:
		return &AlteredError{part.Name, "it is missing or cannot be read"}
	case digest(text) != part.SHA256:
		return &AlteredError{part.Name, "its bytes are not those of the index"}
	case !strings.HasPrefix(part.Name, goalsDir+"/"):
		return nil
	}
	item, known := items[path.Dir(part.Name)]
	if !known {
		return &AlteredError{part.Name, "the record has no request for it"}
	}
	c.Evidence++
	index, err := verifyBundle(dir, part, item)
	if err != nil {
		return err
	}
	if folder := path.Dir(part.Name); !pageMatchesBundle(filepath.Join(dir, filepath.FromSlash(folder)), index) {
		c.Unproved = append(c.Unproved, folder+"/"+evidence.FilePage)
	}
	return nil
}

// pageMatchesBundle reports whether a bundle's page is the one that this release renders from it.
func pageMatchesBundle(bundle string, index evidence.Index) bool {
	contents, err := evidence.Read(bundle, index)
	if err != nil {
		return false
	}
	want, err := page.Render(contents)
	if err != nil {
		return false
	}
	text, err := system.ReadFile(filepath.Join(bundle, evidence.FilePage))
	return err == nil && bytes.Equal(text, want)
}

// verifyBundle verifies a request's evidence bundle, and that it has the Goal and the seal that the agent reported.
func verifyBundle(dir string, part Part, item fleet.Item) (evidence.Index, error) {
	folder := path.Dir(part.Name)
	checked, err := evidence.Verify(filepath.Join(dir, filepath.FromSlash(folder)))
	if bad, is := errors.AsType[*evidence.BundleError](err); is {
		return checked.Index, &AlteredError{folder + "/" + bad.File, bad.Detail}
	}
	switch {
	case err != nil:
		return checked.Index, &AlteredError{folder, err.Error()}
	case checked.Index.GoalID != item.Goal:
		return checked.Index, &AlteredError{folder, "it is the evidence of another Goal"}
	case checked.Index.Seal.String() != strings.TrimPrefix(item.Seal, "sha256:"):
		return checked.Index, &AlteredError{folder, "its checksum is not the one that its agent reported"}
	}
	return checked.Index, nil
}

// unlistedFiles returns an error for each file or folder that the index does not list. It does not look inside
// bundles, which verifyBundle has checked.
func unlistedFiles(dir string, parts []Part) (found []error) {
	known := []string{indexName, goalsDir}
	for _, p := range parts {
		known = append(known, strings.TrimSuffix(p.Name, "/"+indexName))
	}
	for _, folder := range []string{"", goalsDir} {
		entries, err := os.ReadDir(filepath.Join(dir, folder))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			found = append(found, &AlteredError{folder, "it cannot be read"})
		}
		for _, e := range entries {
			if name := path.Join(folder, e.Name()); !slices.Contains(known, name) {
				found = append(found, &AlteredError{name, "the index does not list it"})
			}
		}
	}
	return found
}
