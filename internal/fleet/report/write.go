// Package report writes the report of a fleet's plan, and verifies it offline. A report is a
// folder with an HTML page, the same data as JSON, and each Goal's evidence bundle as its host made it.
//
// It contains no absolute path and no address: a text that had one is left out.
package report

import (
	"archive/zip"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/board"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
)

const (
	indexName  = "index.json"
	recordName = "plan.json"
	pageName   = "report.html"
	goalsDir   = "goals"
)

// maxBundleBytes limits the unpacked size of a bundle, because the host that packed it may be compromised.
const maxBundleBytes = 1 << 30

// maxNameBytes limits the name of a file in a bundle. File systems allow 255 bytes.
const maxNameBytes = 200

// Source provides the data of a report. The ledger implements it.
type Source interface {
	Record(ctx context.Context, plan string) (fleet.Record, error)
	Evidence(ctx context.Context, request string) (bundle []byte, err error)
}

// Written describes a report that was written.
type Written struct {
	Index Index `json:"index"`
	Goals int   `json:"goals"`
	// Missing lists the finished requests that have no valid evidence.
	Missing []Missing `json:"missing,omitempty"`
}

// Missing is a request without evidence. A Goal that moved and was rolled back can have two.
type Missing struct {
	fleet.Key
	Verb fleet.Verb `json:"verb"`
	Why  string     `json:"why"`
}

func (w *Written) addMissingEvidence(item fleet.Item, why string) {
	w.Missing = append(w.Missing, Missing{item.Key, item.Verb, why})
}

// Write writes the report of a plan into an empty or missing folder. The index is written last, so that a crash
// never leaves something that verifies.
func Write(ctx context.Context, from Source, plan, dir string) (w Written, err error) {
	record, err := from.Record(ctx, plan)
	if err != nil {
		return w, err
	}
	if err := checkFolderEmpty(dir); err != nil {
		return w, err
	}
	redact(&record)
	w = Written{Index: Index{Schema: Schema, Plan: plan, MadeAt: record.At.UTC()}}
	pages := map[string]string{}
	goals := map[fleet.Key]bool{}
	for _, item := range record.Requests {
		goals[item.Key] = true
		if item.Seal == "" {
			if item.Progress.State == fleet.Settled {
				w.addMissingEvidence(item, "its agent has sent none")
			}
			continue
		}
		if item.OnHost {
			w.addMissingEvidence(item, "it is too large for the fleet's database, and is on "+item.Host+", in the state folder of the agent: "+fleet.EvidenceFile(item.ID))
			continue
		}
		folder := goalsDir + "/" + evidenceFolder(item)
		part, err := unpackBundle(ctx, from, item, dir, folder)
		if bad, is := errors.AsType[*AlteredError](err); is {
			w.addMissingEvidence(item, bad.Detail)
			if err := faultio.RemoveAll(filepath.Join(dir, filepath.FromSlash(folder))); err != nil {
				return w, err
			}
			continue
		}
		if err != nil {
			return w, err
		}
		w.Index.Parts = append(w.Index.Parts, part)
		pages[item.ID] = folder + "/" + evidence.FilePage
	}
	w.Goals = len(goals)
	return w, w.writeSummaryAndIndex(dir, record, pages)
}

// writeSummaryAndIndex writes the report's page and JSON record, and then the index.
func (w *Written) writeSummaryAndIndex(dir string, record fleet.Record, pages map[string]string) error {
	page, err := board.Report(record, pages)
	if err != nil {
		return err
	}
	text, err := json.MarshalIndent(record, "", " ")
	if err != nil {
		return err
	}
	for name, content := range map[string][]byte{pageName: page, recordName: text} {
		if err := createFile(dir, name, content); err != nil {
			return err
		}
	}
	w.Index.Parts = append([]Part{{pageName, digest(page)}, {recordName, digest(text)}}, w.Index.Parts...)
	index, err := w.Index.sealAndEncode()
	if err != nil {
		return err
	}
	return createFile(dir, indexName, index)
}

func checkFolderEmpty(dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if len(entries) > 0 {
		return failure.Refuse(failure.KindRefused, "folder_not_empty", "the folder is not empty: it holds %s; nothing was written", entries[0].Name())
	}
	return err
}

func createFile(dir, name string, content []byte) error {
	to := filepath.Join(dir, filepath.FromSlash(name))
	if err := atomicfile.MkdirAll(filepath.Dir(to), 0o700); err != nil {
		return err
	}
	return atomicfile.Create(to, 0o600, content)
}

// evidenceFolder returns the folder name for a request's evidence. It begins with the Goal's id, and is valid on
// every file system.
func evidenceFolder(item fleet.Item) string {
	plain := strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '-' || r == '_' {
			return r
		}
		return '_'
	}, item.Goal)
	return plain[:min(len(plain), 60)] + "-" + item.ID
}

// unpackBundle extracts the bundle of a request into its own folder, and verifies it there.
func unpackBundle(ctx context.Context, from Source, item fleet.Item, dir, folder string) (Part, error) {
	bundle, err := from.Evidence(ctx, item.ID)
	if err != nil {
		return Part{}, err
	}
	files, err := zip.NewReader(bytes.NewReader(bundle), int64(len(bundle)))
	if err != nil {
		return Part{}, &AlteredError{folder, "its evidence is no ZIP"}
	}
	contents, left := map[string][]byte{}, int64(maxBundleBytes)
	for _, f := range files.File {
		if strings.HasSuffix(f.Name, "/") {
			continue
		}
		if !filepath.IsLocal(filepath.FromSlash(f.Name)) || strings.Contains(f.Name, `\`) {
			return Part{}, &AlteredError{folder, "its evidence names a file outside of its folder"}
		}
		text, err := readZipFile(f, left)
		if err != nil {
			return Part{}, &AlteredError{folder, fmt.Sprintf("its evidence cannot be unpacked: %v", err)}
		}
		contents[f.Name], left = text, left-int64(len(text))
	}
	for name := range contents {
		_, taken := contents[path.Dir(name)] // bundles have one level of folders
		if !fs.ValidPath(name) || strings.Count(name, "/") > 1 || taken || len(name) > maxNameBytes || strings.ContainsRune(name, 0) {
			return Part{}, &AlteredError{folder, "its evidence has a name that no file can have there"}
		}
	}
	for name, text := range contents {
		if err := createFile(dir, folder+"/"+name, text); err != nil {
			return Part{}, err
		}
	}
	part := Part{folder + "/" + indexName, digest(contents[indexName])}
	_, err = verifyBundle(dir, part, item)
	return part, err
}

func readZipFile(f *zip.File, limit int64) ([]byte, error) {
	file, err := f.Open()
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }() // it was only read
	text, err := io.ReadAll(io.LimitReader(file, limit+1))
	if err == nil && int64(len(text)) > limit {
		err = errors.New("it is too large")
	}
	return text, err
}

// redact removes private data, such as paths and addresses, from the free texts of a record.
func redact(r *fleet.Record) {
	r.Plan.Why = redactText(r.Plan.Why)
	for i := range r.Events {
		r.Events[i].What = redactText(r.Events[i].What)
	}
	r.Plan.Gate.Sentence = redactText(r.Plan.Gate.Sentence)
	for i, g := range r.Goals {
		r.Goals[i].AgentsCanWork = "" // Standing already says this, and the report's format has no such key
		if g.Move != nil {
			g.Move.Sentence = redactText(g.Move.Sentence)
		}
	}
	for i := range r.Requests {
		item := &r.Requests[i]
		item.Why, item.Progress.Sentence = redactText(item.Why), redactText(item.Progress.Sentence)
		item.Health.Sentence, item.Health.Waived = redactText(item.Health.Sentence), redactText(item.Health.Waived)
		for n, f := range item.Progress.Findings {
			item.Progress.Findings[n].Detail = redactText(f.Detail)
		}
		for n := range item.Accepted {
			item.Accepted[n].Reason = redactText(item.Accepted[n].Reason)
		}
	}
}

func redactText(text string) string {
	if found, is := errors.AsType[*evidence.PrivateError]((evidence.Private{}).Scan("text", []byte(text))); is {
		return "left out: it held " + found.What
	}
	return text
}
