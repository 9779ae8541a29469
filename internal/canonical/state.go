package canonical

import "slices"

// State is a canonical object to which deltas are applied in sequence. It parses only the parts that the deltas
// touch and keeps them parsed, so each step of a long replay costs little more than printing the result. It keeps
// slices of the initial text and of the applied deltas, which must not change while it is in use.
type State struct {
	root   node
	length int // of the initial text, to size buffers
}

// NewState returns a State for text, which must be canonical; that is not checked. A text that is not an object
// gives a *DeltaError.
func NewState(text []byte) (*State, error) {
	if Kind(text) != Object {
		return nil, newDeltaError("needs an object")
	}
	return &State{root: node{raw: text}, length: len(text)}, nil
}

// Apply applies a delta's operations in order. It returns a *DeltaError for the first one that cannot be applied;
// the state is then partly updated and must be discarded.
func (s *State) Apply(d Delta) error {
	for i := range d.operations {
		if fault := s.root.apply(&d.operations[i]); fault != "" {
			return &DeltaError{Operation: i, Reason: "authority state delta " + fault}
		}
	}
	return nil
}

// AppendTo appends the text of the state, which is canonical.
func (s *State) AppendTo(dst []byte) []byte {
	if cap(dst)-len(dst) < s.length {
		dst = slices.Grow(dst, s.length+s.length/64)
	}
	return s.root.appendTo(dst)
}

// Apply applies the delta to prev, a canonical object, and appends the canonical result to dst. On failure it
// returns dst unchanged, with the error of State.Apply.
func (d Delta) Apply(dst, prev []byte) ([]byte, error) {
	state, err := NewState(prev)
	if err != nil {
		return dst, err
	}
	if err := state.Apply(d); err != nil {
		return dst, err
	}
	return state.AppendTo(dst), nil
}
