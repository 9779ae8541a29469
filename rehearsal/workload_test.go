package rehearsal

import (
	"bytes"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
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
