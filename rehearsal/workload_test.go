package rehearsal

import (
	"bytes"
	"cmp"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/coordination"
)

const headerLine = `{"schema_version":"loopx_migrate_workload_v2","name":"w",` +
	`"begins_at":"2026-11-03T09:00:00Z"}` + "\n"

func TestEncodedWorkloadIsReadBackUnchanged(t *testing.T) {
	want, err := BuiltIn(authority.Canonical("{}"), 60, workloadStart).Encode()
	require.NoError(t, err)

	workload, err := ReadWorkload(bytes.NewReader(want))

	require.NoError(t, err)
	got, err := workload.Encode()
	require.NoError(t, err)
	assert.Equal(t, string(want), string(got), "the workload changed")
}

func requireInvalidLine(t *testing.T, workload string, line int) {
	t.Helper()
	_, err := ReadWorkload(strings.NewReader(workload))
	var invalid *WorkloadError
	require.ErrorAs(t, err, &invalid, "the workload was not refused as invalid")
	assert.Equal(t, line, invalid.Line, "the wrong line is named in %q", err)
}

const archiveLine = `{"operation_id":"a","op":"archive_todo","agent":"south","todo_id":"t"}`

func TestReadWorkloadNeedsAKnownHeaderAndAnOperation(t *testing.T) {
	for name, text := range map[string]string{
		"empty file":      "",
		"no header":       archiveLine,
		"unknown version": strings.Replace(headerLine, "_v2", "_v0", 1) + archiveLine,
		"no operation":    headerLine,
	} {
		t.Run(name, func(t *testing.T) { requireInvalidLine(t, text, 1) })
	}
}

func TestReadWorkloadRefusesAnInvalidOperation(t *testing.T) {
	edit := func(from, to string) string { return strings.Replace(archiveLine, from, to, 1) }
	for name, line := range map[string]string{
		"unknown command":           edit("archive_todo", "delete"),
		"unknown field":             edit(`"a"`, `"a","force":true`),
		"unknown argument":          edit(`"t"`, `"t","with":{"force":true}`),
		"no Todo":                   edit(`,"todo_id":"t"`, ""),
		"no agent":                  edit(`,"agent":"south"`, ""),
		"claim without a duration":  edit("archive_todo", "claim_work"),
		"replay of an unknown id":   `{"operation_id":"a","op":"replay","of":"b"}`,
		"lag without a distance":    `{"operation_id":"a","op":"lag","page":3}`,
		"repeat without its commit": `{"operation_id":"a","op":"commit_again"}`,
		"truncated line":            `{"operation_id":"a"`,
	} {
		t.Run(name, func(t *testing.T) { requireInvalidLine(t, headerLine+line, 2) })
	}
}

func TestReadWorkloadNamesWhatIsWrongWithALine(t *testing.T) {
	header := strings.TrimSpace(headerLine)
	for name, c := range map[string]struct{ text, want string }{
		"a title":           {"My workload\n" + headerLine + archiveLine, "no JSON object"},
		"commas":            {header + ",\n" + archiveLine, "a separator"},
		"carriage returns":  {header + "\r" + archiveLine, "a separator"},
		"an array":          {"[" + header + "," + archiveLine + "]", "a JSON array"},
		"several lines":     {"{\n" + header[1:] + "\n" + archiveLine, "incomplete"},
		"a number as an id": {headerLine + `{"operation_id":1}`, "operation_id has a value of the wrong type"},
		"an unknown field":  {headerLine + `{"force":true}`, `no operation: unknown field "force"`},
	} {
		_, err := ReadWorkload(strings.NewReader(c.text))
		require.ErrorContains(t, err, c.want, name)
		assert.NotRegexp(t, `header|json:|Go `, err.Error(), name)
	}
}

func TestReadWorkloadRefusesARepeatedOperationID(t *testing.T) {
	requireInvalidLine(t, headerLine+archiveLine+"\n"+archiveLine, 3)
}

func TestReadWorkloadRefusesALineOverTheSizeLimit(t *testing.T) {
	_, err := ReadWorkload(strings.NewReader(headerLine + strings.Repeat("x", 17<<20)))
	assert.EqualError(t, err, "workload, line 2: it exceeds the limit of 16 MiB a line")
}

func TestReadWorkloadSkipsBlankLinesButCountsThem(t *testing.T) {
	const operation = `{"operation_id":"w-1","op":"revision_conflict"}`
	const fiveLines = "\n" + headerLine + " \r\n" + operation + "\n\n"

	workload, err := ReadWorkload(strings.NewReader(fiveLines))
	require.NoError(t, err)
	assert.Len(t, workload.Operations, 1, "wrong number of operations")

	_, err = ReadWorkload(strings.NewReader(fiveLines + "{}"))
	assert.ErrorContains(t, err, "line 6")
}

func TestBadHeaderNamesItsField(t *testing.T) {
	for want, edit := range map[string][2]string{
		"begins_at in the header":      {"T09:00:00Z", ""},
		`unknown field "begin_at"`:     {"begins_at", "begin_at"},
		"schema_version in the header": {"_v2", ""},
		"delegates in the header":      {"}", `,"delegates":"owner"}`},
		"name in the header":           {"}", `,"name":""}`},
	} {
		_, err := ReadWorkload(strings.NewReader(strings.Replace(headerLine, edit[0], edit[1], 1) + archiveLine))
		assert.ErrorContains(t, err, want)
	}
}

// Package coordination compares the rest of the table with its rules.
func TestManualListsTheRequiredArgumentsOfEachOperation(t *testing.T) {
	manual, err := os.ReadFile("../docs/rehearsal-reference.md")
	require.NoError(t, err)
	_, table, _ := strings.Cut(string(manual), "| Required |")
	table, _, _ = strings.Cut(table, "\n\n")
	var verbs []coordination.Verb
	for _, row := range regexp.MustCompile("(?m)^. `(\\w+)` .([^|]*)").FindAllStringSubmatch(table, -1) {
		verb := coordination.Verb(row[1])
		verbs = append(verbs, verb)
		required := regexp.MustCompile(`\w+`).FindAllString(row[2], -1)
		assert.NoError(t, readOperation(verb, required), verb)
		if verb == coordination.CreateTodo {
			continue // without set it is read, and then refused
		}
		for i, name := range required {
			others := slices.Concat(required[:i], required[i+1:])
			assert.Error(t, readOperation(verb, others), "%s without %s", verb, name)
		}
	}
	assert.Subset(t, verbs, []coordination.Verb{Replay, ContentConflict, RevisionConflict, Lag, CommitAgain})
}

// readOperation reads a workload whose second operation has valid values for the given arguments.
func readOperation(verb coordination.Verb, arguments []string) error {
	texts := map[string]string{
		"set": "{}", "superseded_by": `"u"`, "reason_code": `"gone"`, "handoff_mode": `"legacy"`, "of": `"a"`,
	}
	line := canonical.MapOf([]byte(`{"agent":"south","operation_id":"b"}`))
	line.SetText("op", string(verb))
	if verb != coordination.SetHandoffMode {
		line.SetText("todo_id", "t")
	}
	with := canonical.Map{}
	for _, name := range arguments {
		object := line
		if verb.Takes(name) {
			object = with
		}
		object[name] = []byte(cmp.Or(texts[name], "1"))
	}
	line["with"] = with.Spell()
	_, err := ReadWorkload(strings.NewReader(headerLine + archiveLine + "\n" + string(line.Spell())))
	return err
}

const lineWithAccent = `{"operation_id":"w-1","op":"update_todo","agent":"ana","todo_id":"todo_1",` +
	`"with":{"set":{"note":"café"}}}` + "\n"

func TestWorkloadMayHaveAByteOrderMarkOrASpaceInItsTime(t *testing.T) {
	for _, header := range []string{"\xef\xbb\xbf" + headerLine, strings.Replace(headerLine, "T09", " 09", 1)} {
		workload, err := ReadWorkload(strings.NewReader(header + lineWithAccent))

		require.NoError(t, err)
		assert.Equal(t, time.Date(2026, 11, 3, 9, 0, 0, 0, time.UTC), workload.Begins)
		assert.Contains(t, string(workload.Operations[0].With), "café")
	}
}

func TestWorkloadInAnotherEncodingIsRefused(t *testing.T) {
	for line, text := range map[string]string{
		"line 1": "\xff\xfe{\x00",                                              // UTF-16
		"line 2": headerLine + strings.Replace(lineWithAccent, "é", "\xe9", 1), // Windows-1252
	} {
		_, err := ReadWorkload(strings.NewReader(text))

		assert.ErrorContains(t, err, line+": its encoding is not UTF-8")
	}
}
