package evidence

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Contents is what a bundle is made from. Manifest or Rehearsal may be missing, not both.
type Contents struct {
	GoalID      string
	MadeAt      time.Time
	Manifest    *manifest.Manifest   // the current migration, or the last one
	Earlier     []*manifest.Manifest // those before it
	Outcomes    []manifest.Outcome
	Observed    *Observed // nil if the Goal has no manifest
	Rehearsal   *Rehearsal
	Environment Environment
	Health      *Health // nil if Observed is nil
	// Integrity is nil if Observed is nil, and in bundles of releases before 0.10.0.
	Integrity *Integrity
	Checklist *Checklist // nil in bundles of releases before 0.10.0
}

// Names of the files of a bundle.
const (
	fileManifest    = "manifest.json"
	fileOutcomes    = "outcomes.json"
	filePlans       = "plans.json"
	fileVerdicts    = "verdicts.json"
	fileProbes      = "probes.json"
	fileTimings     = "timings.json"
	fileObserved    = "observed.json"
	fileHealth      = "health.json"
	fileIntegrity   = "integrity.json"
	fileChecklist   = "checklist.json"
	fileRehearsal   = "rehearsal.json"
	fileEnvironment = "environment.json"
	// FilePage is the name of the bundle's HTML report.
	FilePage   = "report.html"
	earlierDir = "earlier/"
)

// Files returns the JSON documents of a bundle, with payloads replaced by digests. It does not render the page.
func (c Contents) Files() ([]File, error) {
	documents := map[string]any{fileEnvironment: c.Environment}
	if c.Rehearsal != nil {
		documents[fileRehearsal] = c.Rehearsal
	}
	if c.Observed != nil {
		documents[fileObserved] = c.Observed
	}
	if c.Health != nil {
		health := *c.Health
		health.SchemaVersion = healthSchema
		documents[fileHealth] = health
	}
	if c.Integrity != nil {
		integrity := *c.Integrity
		integrity.SchemaVersion = integritySchema
		documents[fileIntegrity] = integrity
	}
	if c.Checklist != nil {
		documents[fileChecklist] = Checklist{SchemaVersion: checklistSchema, Items: c.Checklist.Items}
	}
	if c.Manifest != nil {
		m := withSelectorTextHashed(c.Manifest)
		documents[fileManifest], documents[fileOutcomes] = m, wrapListInObject("outcomes", c.Outcomes)
		maps.Copy(documents, derivedDocuments(m))
	}
	for _, m := range c.Earlier {
		documents[earlierDir+m.MigrationID+".json"] = withSelectorTextHashed(m)
	}
	var files []File
	for name, document := range documents {
		text, err := manifest.Encode(document)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		files = append(files, File{name, append(text, '\n')})
	}
	return files, nil
}

// Read loads the documents of a verified bundle, from which its page can be rendered again. Payloads remain
// digests. It fails on fields that a newer release added.
func Read(dir string, index Index) (Contents, error) {
	c := Contents{GoalID: index.GoalID, MadeAt: index.MadeAt}
	outcomes := struct {
		Outcomes *[]manifest.Outcome `json:"outcomes"`
	}{&c.Outcomes}
	documents := map[string]any{fileEnvironment: &c.Environment, fileRehearsal: &c.Rehearsal, fileObserved: &c.Observed, fileHealth: &c.Health,
		fileManifest: &c.Manifest, fileOutcomes: &outcomes, fileIntegrity: &c.Integrity, fileChecklist: &c.Checklist}
	for _, entry := range index.Entries {
		document := documents[entry.Name]
		if strings.HasPrefix(entry.Name, earlierDir) {
			earlier := &manifest.Manifest{}
			document, c.Earlier = earlier, append(c.Earlier, earlier)
		}
		if document == nil { // derived from the other documents
			continue
		}
		text, err := system.ReadFile(filepath.Join(dir, filepath.FromSlash(entry.Name)))
		if err == nil {
			err = canonical.DecodeStrict(text, document)
		}
		if err != nil {
			return c, fmt.Errorf("%s: %w", entry.Name, err)
		}
	}
	return c, nil
}

// withSelectorTextHashed returns a copy of a manifest in which the selector's text is replaced by its digest.
func withSelectorTextHashed(m *manifest.Manifest) *manifest.Manifest {
	shared := *m
	if text := shared.Selector.Text; text != "" && !strings.HasPrefix(text, "sha256:") {
		shared.Selector.Text = "sha256:" + authority.DigestOf([]byte(text)).String()
	}
	return &shared
}

func wrapListInObject[T any](name string, list []T) map[string]any {
	if list == nil {
		list = []T{}
	}
	return map[string]any{name: list}
}

// plan identifies the request and the plan of one step.
type plan struct {
	Seq         int              `json:"seq"`
	Command     string           `json:"command"`
	OperationID string           `json:"operation_id"`
	Fingerprint authority.Digest `json:"fingerprint"`
	PlanDigest  string           `json:"plan_digest,omitempty"`
}

// timing is how long a step took. Outage is the time in which nobody could write.
type timing struct {
	Seq            int       `json:"seq"`
	Command        string    `json:"command"`
	StartedAt      time.Time `json:"started_at"`
	DurationMillis int64     `json:"duration_ms"`
	OutageMillis   string    `json:"outage_ms,omitempty"`
}

// derivedDocuments returns the documents that are extracted from a manifest. Each can be read on its own, and is
// verified against the manifest.
func derivedDocuments(m *manifest.Manifest) map[string]any {
	plans, timings := []plan{}, []timing{}
	for _, s := range m.Steps {
		plans = append(plans, plan{s.Seq, s.Command, s.OperationID, s.Fingerprint, s.Evidence["plan"]})
		timings = append(timings, timing{s.Seq, s.Command, s.StartedAt, s.FinishedAt.Sub(s.StartedAt).Milliseconds(), s.Facts["outage_ms"]})
	}
	var probes []manifest.Probe
	if m.Fence != nil {
		probes = m.Fence.Probes
	}
	return map[string]any{
		filePlans: wrapListInObject("plans", plans), fileTimings: wrapListInObject("timings", timings),
		fileVerdicts: wrapListInObject("verdicts", m.Verdicts), fileProbes: wrapListInObject("probes", probes),
	}
}

// verifyContents checks that the documents are valid and consistent. Their digests have already been verified.
func (c *Checked) verifyContents(files []File) error {
	byName := map[string][]byte{}
	for _, f := range files {
		byName[f.Name] = f.Content
	}
	if byName[fileManifest] == nil && byName[fileRehearsal] == nil {
		return &BundleError{File: fileManifest, Detail: "there is neither a manifest nor a rehearsal"}
	}
	for _, f := range files {
		switch {
		case f.Name == fileRehearsal:
			if err := manifest.CheckFormat(f.Name, f.Content, RehearsalSchemaV3); err != nil {
				return err
			}
			r, err := DecodeRehearsal(f.Content)
			if err != nil {
				return &BundleError{File: f.Name, Detail: err.Error()}
			}
			if r.GoalID != c.Index.GoalID {
				return &BundleError{File: f.Name, Detail: "it is of another goal"}
			}
			c.Rehearsal = r.Result
		case f.Name == fileHealth:
			if err := decodeDocument(f, healthSchema, new(Health)); err != nil {
				return err
			}
		case f.Name == fileIntegrity:
			if err := decodeDocument(f, integritySchema, new(Integrity)); err != nil {
				return err
			}
		case f.Name == fileChecklist:
			if err := decodeDocument(f, checklistSchema, &c.Checklist); err != nil {
				return err
			}
		case f.Name == fileObserved:
			if err := validateObservedFile(f); err != nil {
				return err
			}
		case f.Name == fileManifest || strings.HasPrefix(f.Name, earlierDir):
			if err := c.verifyManifest(f, byName); err != nil {
				return err
			}
		}
	}
	return nil
}

// decodeDocument decodes a file into document, and rejects it unless it has that schema and no unknown field.
func decodeDocument(f File, schema string, document any) error {
	if err := manifest.CheckFormat(f.Name, f.Content, schema); err != nil {
		return err
	}
	var header struct {
		SchemaVersion string `json:"schema_version"`
	}
	err := errors.Join(json.Unmarshal(f.Content, &header), canonical.DecodeStrict(f.Content, document))
	if err != nil || header.SchemaVersion != schema {
		return &BundleError{File: f.Name, Detail: "it is not what this program writes"}
	}
	return nil
}

// verifyManifest verifies a manifest's chain of steps and the documents derived from it.
func (c *Checked) verifyManifest(f File, files map[string][]byte) error {
	schemas := manifest.Schemas()
	if err := manifest.CheckFormat(f.Name, f.Content, schemas[len(schemas)-1]); err != nil {
		return err
	}
	var m manifest.Manifest
	if err := canonical.DecodeStrict(f.Content, &m); err != nil || !slices.Contains(schemas, m.SchemaVersion) {
		return &BundleError{File: f.Name, Detail: "it is not a manifest of this version"}
	}
	if m.GoalID != c.Index.GoalID {
		return &BundleError{File: f.Name, Detail: "it is of another goal"}
	}
	if err := m.VerifySteps(); err != nil {
		return &BundleError{File: f.Name, Detail: err.Error()}
	}
	c.Steps += len(m.Steps)
	if f.Name != fileManifest {
		return nil
	}
	for name, drawn := range derivedDocuments(&m) {
		want, err := manifest.Encode(drawn)
		if err != nil {
			return err
		}
		if !bytes.Equal(files[name], append(want, '\n')) {
			return &BundleError{File: name, Detail: "it is not what " + fileManifest + " says"}
		}
	}
	return nil
}
