package pgurl

import "testing"

func TestSameDatabase(t *testing.T) {
	const known = "postgres://operator@db.example/loopx?sslmode=verify-full"
	for other, want := range map[string]bool{
		"postgres://owner@db.example/loopx":              true,
		"host=db.example dbname=loopx user=owner":        true,
		"postgres://owner@db.example:5433/loopx":         false,
		"postgres://owner@db.example/loopx?host=standby": false,
		"postgres://owner@db.example/restored":           false,
		"postgres://owner@db.example/loopx?service=b":    false,
		"": false,
	} {
		if got := SameDatabase(known, other); got != want {
			t.Errorf("%q: %t, want %t", other, got, want)
		}
	}
}
