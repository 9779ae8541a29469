package rehearsal

import (
	"bytes"
	"encoding/json"
	"errors"
	"strings"
)

// describeMalformedLine says why a line is not exactly one JSON object, or returns "".
func describeMalformedLine(line []byte) string {
	const rule = "; a workload has one JSON object on each line, and nothing else"
	line = bytes.TrimSpace(line)
	var object json.RawMessage
	switch {
	case line[0] == '[':
		return "it begins a JSON array" + rule
	case line[0] != '{':
		return "it is no JSON object" + rule
	case json.NewDecoder(bytes.NewReader(line)).Decode(&object) != nil:
		return "its JSON is incomplete or invalid" + rule
	case len(object) < len(line):
		return "a separator or other text follows its first object" + rule
	}
	return ""
}

// describeInvalidMember words the error of decoding an operation without Go's names for its types.
func describeInvalidMember(err error) string {
	if mistyped, is := errors.AsType[*json.UnmarshalTypeError](err); is {
		return mistyped.Field + " has a value of the wrong type, or out of its range"
	}
	return strings.TrimPrefix(err.Error(), "json: ")
}
