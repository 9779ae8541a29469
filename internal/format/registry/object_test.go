package registry

import (
	"bytes"
	"encoding/json"
	"errors"
	"testing"
)

func FuzzParseObjectAgreesWithEncodingJSON(f *testing.F) {
	for _, text := range []string{
		``, `null`, `[]`, `{}`, `{"a":1`, `{"a":1}x`, `{"":""}`, `{"a":1,"a":-2.5e3}`, `{"a":true,"b":null}`,
		" {\r\n\t\"a\" : [ \"]\" , {\"}\":\"\\\"\"} ] , \"b\" : 7 }\n", `{"\u0069d":"C:\\","\ud800":"\ud800"}`, "{\"\xff\":\"\xfe\"}",
	} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		got, err := ParseObject(text)
		if errors.Is(err, errTooManyKeys) {
			return
		}
		var want map[string]json.RawMessage
		isObject := json.Unmarshal(text, &want) == nil && want != nil
		if isObject != (err == nil) {
			t.Fatalf("the error is %v, but encoding/json finds an object: %v", err, isObject)
		}
		if len(got) != len(want) {
			t.Fatalf("found %d keys, want %d", len(got), len(want))
		}
		for key, value := range want {
			if !bytes.Equal(got.Get(key), value) {
				t.Errorf("the value of %q is %s, want %s", key, got.Get(key), value)
			}
			var decoded string
			_ = json.Unmarshal(value, &decoded)
			if got.Text(key) != decoded {
				t.Errorf("the text of %q is %q, want %q", key, got.Text(key), decoded)
			}
		}
	})
}
