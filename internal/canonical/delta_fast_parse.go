package canonical

import (
	"bytes"
	"slices"
)

// parseSQLiteLayout is the fast path for a delta in the exact layout of AppendBuilt, with canonical values, which
// covers nearly every delta in SQLite. For any other text, legal or not, it returns false and leaves the decision
// to parseAnyLayout.
func parseSQLiteLayout(text []byte) (Delta, bool) {
	return parseFixedLayout(text, `{"schema_version":`+deltaSchema+`,"operations":[`, "]}", (*layoutReader).readOperation)
}

// parseJournalLayout is the same fast path for the layout of AppendSorted, which journals use.
func parseJournalLayout(text []byte) (Delta, bool) {
	return parseFixedLayout(text, `{"operations":[`, `],"schema_version":`+deltaSchema+`}`, (*layoutReader).readSortedOperation)
}

func parseFixedLayout(text []byte, opening, closing string, next func(*layoutReader) (operation, bool)) (Delta, bool) {
	r := layoutReader{rest: text}
	if !r.skip(opening) {
		return Delta{}, false
	}
	r.rest = bytes.Clone(r.rest) // the returned delta keeps slices of this text
	d := Delta{operations: make([]operation, 0, 4)}
	for !r.skip(closing) {
		if len(d.operations) > 0 && !r.skip(",") {
			return Delta{}, false
		}
		op, ok := next(&r)
		if !ok {
			return Delta{}, false
		}
		d.operations = append(d.operations, op)
	}
	return d, len(r.rest) == 0
}

// layoutReader parses a delta whose key order and punctuation are known in advance.
type layoutReader struct{ rest []byte }

func (r *layoutReader) skip(text string) bool {
	rest, found := bytes.CutPrefix(r.rest, []byte(text))
	r.rest = rest
	return found
}

// readValue consumes a canonical value. It returns nil if there is none.
func (r *layoutReader) readValue() []byte {
	n := canonicalPrefixLength(r.rest)
	value := r.rest[:n:n]
	// The delta adds levels of nesting around the value, so leave values near MaxDepth to the slow path.
	const around = 8
	if n == 0 || n > MaxDepth && bytes.Count(value, []byte("["))+bytes.Count(value, []byte("{")) > MaxDepth-around {
		return nil
	}
	r.rest = r.rest[n:]
	return value
}

func (r *layoutReader) readOperation() (op operation, ok bool) {
	if !r.skip(`{"op":`) {
		return op, false
	}
	kind := slices.IndexFunc(operationNames[:], func(name string) bool { return r.skip(name) })
	if kind < 0 || !r.readPath(&op) {
		return op, false
	}
	switch op.kind = opKind(kind); op.kind {
	case opSet:
		ok = r.skip(`,"value":`)
		op.value = r.readValue()
	case opSplice:
		ok = r.readSplice(&op)
	case opRemove:
		return op, r.skip("}")
	}
	return op, ok && op.value != nil && r.skip("}")
}

func (r *layoutReader) readSplice(op *operation) bool {
	if !r.skip(`,"index":`) {
		return false
	}
	index := r.readValue()
	if !r.skip(`,"remove":`) {
		return false
	}
	remove := r.readValue()
	if !r.skip(`,"insert":`) {
		return false
	}
	op.value = r.readValue()
	return index != nil && remove != nil && op.parseBounds(index, remove) == ""
}

func (r *layoutReader) readPath(op *operation) bool {
	return r.skip(`,"path":`) && op.parsePath(r.readValue()) == ""
}

// readSortedOperation reads an operation with sorted keys. Only a splice differs from the SQLite layout.
func (r *layoutReader) readSortedOperation() (op operation, ok bool) {
	if !r.skip(`{"index":`) {
		return r.readOperation()
	}
	index := r.readValue()
	if !r.skip(`,"insert":`) {
		return op, false
	}
	op.kind, op.value = opSplice, r.readValue()
	if !r.skip(`,"op":"splice"`) || !r.readPath(&op) || !r.skip(`,"remove":`) {
		return op, false
	}
	return op, op.parseBounds(index, r.readValue()) == "" && r.skip("}")
}
