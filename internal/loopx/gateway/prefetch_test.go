//go:build unix

package gateway

import (
	"reflect"
	"testing"
	"time"
)

func TestPrefetchedAnswersEqualThoseOfSeparateCalls(t *testing.T) {
	r := newServiceRig(t, time.Minute)
	prefetch := fields{"prefetch": true, "receipts": []any{fields{"note": "renewed"}}}
	expect := func(answer fields, status string, methods ...string) {
		t.Helper()
		var want []any
		for _, method := range methods {
			want = append(want, map[string]any{"method": method, "answer": r.ask(method)})
		}
		if got, _ := answer["prefetched"].([]any); answer["status"] != status || !reflect.DeepEqual(got, want) {
			t.Errorf("got %v, want %s with %v", answer, status, want)
		}
	}
	expect(r.ask("receipt"), "missing")
	expect(r.ask("receipt", prefetch), "missing", "load", "receipt")
	expect(r.ask("commit", prefetch), "applied", "receipt")
	expect(r.ask("receipt", prefetch), "found")
	expect(r.ask("commit", prefetch, fields{"operation_id": "third"}), "conflict")
}
