package rehearsal

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

type workloadHeader struct {
	Schema    string    `json:"schema_version"`
	Name      string    `json:"name"`
	Begins    time.Time `json:"begins_at"`
	Delegates []string  `json:"delegates,omitempty"`
}

// parseWorkloadHeader parses the first line of a workload. If it is invalid, reason names the field at fault.
func parseWorkloadHeader(line []byte) (h workloadHeader, reason string) {
	var members map[string]json.RawMessage
	if json.Unmarshal(line, &members) != nil || members["op"] != nil {
		const header = `{"schema_version":"` + WorkloadSchema + `","name":...,"begins_at":...}`
		return h, "the first line must be the header " + header
	}
	fields := map[string]any{
		"schema_version": &h.Schema, "name": &h.Name, "begins_at": &h.Begins, "delegates": &h.Delegates,
	}
	for _, key := range slices.Sorted(maps.Keys(members)) {
		name := strings.ToLower(key) // as package json reads the other lines
		if fields[name] == nil {
			return h, fmt.Sprintf("the header has the unknown field %q", key)
		}
		value := members[key]
		if name == "begins_at" { // RFC 3339 allows a space, as date and Python print it, but package time does not
			value = bytes.Replace(value, []byte(" "), []byte("T"), 1)
		}
		if json.Unmarshal(value, fields[name]) != nil {
			return h, describeHeaderField(name)
		}
	}
	switch {
	case h.Schema != WorkloadSchema && h.Schema != workloadSchemaV1:
		return h, describeHeaderField("schema_version")
	case h.Name == "":
		return h, describeHeaderField("name")
	case h.Begins.IsZero():
		return h, describeHeaderField("begins_at")
	}
	return h, ""
}

func describeHeaderField(name string) string {
	values := map[string]string{
		"schema_version": `"` + WorkloadSchema + `"`,
		"name":           "a text that is not empty",
		"begins_at":      `a time such as "2026-11-03T09:00:00Z"`,
		"delegates":      `a list of agents such as ["owner"]`,
	}
	return name + " in the header must be " + values[name]
}
