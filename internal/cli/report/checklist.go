package report

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/selftest/qualify"
	"github.com/loopx-project/loopx-migrate/internal/selftest/soak"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// loadResults reads and validates the qualification and the soak, and adds the rehearsal, which may be nil.
func (b Bundle) loadResults(ctx context.Context, rehearsal *evidence.Rehearsal) (Results, error) {
	results := Results{Rehearsal: rehearsal}
	if rehearsal != nil {
		text, err := rehearsal.Encode() // decoding has required exactly these bytes
		if err != nil {
			return results, err
		}
		results.RehearsalDigest = authority.DigestOf(text)
	}
	if b.Qualification != "" {
		_, err := qualify.Named(b.Qualification, b.Flow.Place.Root(), b.Environment)
		if err == nil {
			results.Qualification, err = system.ReadFile(b.Qualification)
		}
		if err != nil {
			return results, err
		}
	}
	if b.Soak == "" {
		return results, nil
	}
	report, err := soak.Look(ctx, b.Soak, nil)
	if err != nil && failure.AsRefusal(err).Reason == "soak_missing" {
		return results, failure.Refuse(failure.KindRefused, "soak_missing", "there is no soak in the folder of --soak").
			WithRemedy("give the folder that `soak start` had as --dir")
	}
	for i := range report.Events {
		report.Events[i].Detail = "" // it may name a path or a server
	}
	results.Soak = &report
	return results, err
}

// attachments returns the files of the qualification and the soak. The qualification keeps its bytes, so that it has
// the digest that the manifest records.
func attachments(results Results) (files []evidence.File, err error) {
	if results.Qualification != nil {
		files = append(files, evidence.File{Name: "qualification.json", Content: results.Qualification})
	}
	if results.Soak == nil {
		return files, nil
	}
	text, err := manifest.Encode(results.Soak)
	return append(files, evidence.File{Name: "soak.json", Content: append(text, '\n')}), err
}
