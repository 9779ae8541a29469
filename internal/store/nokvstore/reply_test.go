package nokvstore

import (
	"encoding/json"
	"reflect"
	"testing"
)

func TestRepliesAreReadAsByEncodingJSON(t *testing.T) {
	for _, line := range []string{
		`{"request_id":"1","bytes_base64":"aGk/Pz4=","generation":2}`,
		` { "bytes_base64" : "aGk=" , "status" : "loaded" }`,
		`{"bytes_base64":"aGk\/Pz4="}`,
		`{"bytes_base64":"aGk=\n"}`,
		"{\"bytes_base64\":\"aG\rk=\"}",
		`{"bytes_base64":""}`,
		`{"bytes_base64":null}`,
		`{"bytes_base64":"aGk"}`,
		`{"bytes_base64":"aGk=","bytes_base64":"aG8="}`,
		`{"bytes_base64":"aGk=","bytes_base64":null}`,
		`{"other":{"bytes_base64":"aGk="},"reason":"\"bytes_base64\":\"aGk=\""}`,
		`{"bytes_base64":"aGk=","generation":"2"}`,
		`{"bytes_base64":"aGk=",}`,
		`{"bytes_base64":"aGk=`,
		`{"bytes_base64":"aGk="} {}`,
		`[]`,
	} {
		var got, want reply
		err, wanted := got.decode([]byte(line+"\n")), json.Unmarshal([]byte(line), &want)
		if (err == nil) != (wanted == nil) || err == nil && !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %+v, %v; want %+v, %v", line, got, err, want, wanted)
		}
	}
}
