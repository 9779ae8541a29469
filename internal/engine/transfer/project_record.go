package transfer

import (
	"bytes"
	"context"
	"encoding/json"

	"github.com/loopx-project/loopx-migrate/internal/format/registry"
)

const (
	nameProjectRecord = "project-record"
	projectRecordFile = "project-record.json" // the record's file name in the quarantine
)

// chooseProjectRecord chooses a version of the project record, which loopx project register and bind-session store
// beside the Goal's entry.
func (x *restore) chooseProjectRecord(context.Context) error {
	project := x.finalEntry().Text("project_id")
	found := x.here.registry.ProjectRecord(x.goal.ID, project)
	here := x.relocateProjectRecord(found)
	text, err := x.quarantinedOrBackupVersion(nameProjectRecord, recordJSON(x.relocateProjectRecord(x.goal.ProjectRecord)))
	if err != nil {
		return err
	}
	var theirs registry.ProjectRecord
	if json.Unmarshal(text, &theirs) != nil || theirs.IsZero() { // backups of earlier releases have no project record
		theirs = here
	}
	theirs = x.here.registry.Admissible(x.goal.ID, theirs)
	v := compareTexts("project record", nameProjectRecord, recordLines(here), recordLines(theirs))
	v.absent = here.IsZero()
	chosen := here
	if x.chooseVersion(v) {
		chosen = theirs
		if !v.absent {
			x.unchosen[projectRecordFile] = recordJSON(here)
		}
	} else if !v.equal {
		x.unchosen[declinedVersionPath(projectRecordFile)] = recordJSON(theirs)
	}
	if !bytes.Equal(recordLines(chosen), recordLines(found)) {
		x.recordMissingPart(v.part)
		x.projectRecord = string(recordJSON(chosen))
	}
	return nil
}

func recordJSON(p registry.ProjectRecord) []byte {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(p) // parsed values always encode
	return text.Bytes()
}

func recordLines(p registry.ProjectRecord) []byte {
	return flattenJSON(recordJSON(p), func([]string) bool { return false })
}

// relocateProjectRecord sets knowledge_root to this project's folder, as LoopX does when it registers a project.
// No path is taken from the backup.
func (x *restore) relocateProjectRecord(p registry.ProjectRecord) registry.ProjectRecord {
	if fields, _ := registry.ParseObject(p.Project); fields.Get("knowledge_root") != nil {
		fields.SetText("knowledge_root", x.f.Registration.Project)
		p.Project = fields.JSON()
	}
	return p
}

// installProjectRecord writes the chosen project record. LoopX refuses to register a project whose record has no
// Goal, so this step runs only when the restore can no longer be undone.
func (in installation) installProjectRecord(ctx context.Context) error {
	var chosen registry.ProjectRecord
	if in.open.ProjectRecord == "" {
		return nil
	} else if err := json.Unmarshal([]byte(in.open.ProjectRecord), &chosen); err != nil {
		return err
	}
	return registry.Edit(ctx, in.open.Registry, in.f.LockWait, func(project *registry.Registry) {
		project.PutProjectRecord(in.open.GoalID, chosen)
	})
}
