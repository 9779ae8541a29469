package canonical

import "sort"

// Tracker checks a sequence of texts that resemble each other, such as the
// states of one history in order. It compares each text with the last one that
// was canonical and scans only what differs. The zero Tracker is ready for use;
// it keeps a copy of one text and is not for concurrent use.
//
// At intervals, just after a comma, it saves the scanner's state in a mark. Scanning the same bytes from the same
// state gives the same result. So where the new text matches the old one from a mark on, the scanner can skip to
// the last mark in the matching range.
type Tracker struct {
	text       []byte // the last canonical text
	old        marks  // marks in text
	fresh      marks  // marks in the text being checked; they replace old if it is canonical
	stride     int    // bytes between marks; 0 means defaultStride
	nextMarkAt int    // offset in the new text of the next mark to set
	shifts     [2]int // guesses of the new text's offset relative to the old one
}

const (
	// defaultStride balances the cost of rescanning half a stride around each change against the cost of copying
	// marks.
	defaultStride = 512
	// maxRoots limits how many top-level members get a mark and are tried by guessOffsetFromOldText. LoopX's
	// projections have eight.
	maxRoots = 32
	// minAlignmentBytes is how many bytes must match at two top-level members for guessOffsetFromOldText to assume
	// that they correspond. A wrong guess only costs time, because every skipped range is compared.
	minAlignmentBytes = 32
)

// marks is a list of saved scanner states, sorted by offset. A mark at offset o follows a comma at o-1. The frames
// of all marks share one slice.
type marks struct {
	list   []mark
	frames []frame
	roots  []int // indices in list of the marks between top-level members
}

type mark struct {
	offset int
	first  int // index of the mark's first frame in marks.frames
	depth  int
}

func (m *marks) framesOf(i int) []frame {
	at := m.list[i]
	return m.frames[at.first : at.first+at.depth]
}

func (m *marks) add(offset int, frames []frame) {
	if len(frames) == 1 && len(m.roots) < maxRoots {
		m.roots = append(m.roots, len(m.list))
	}
	m.list = append(m.list, mark{offset: offset, first: len(m.frames), depth: len(frames)})
	m.frames = append(m.frames, frames...)
}

func (m *marks) clear() { m.list, m.frames, m.roots = m.list[:0], m.frames[:0], m.roots[:0] }

// indexAtOrAfter returns the index of the first mark at or after offset.
func (m *marks) indexAtOrAfter(offset int) int {
	return sort.Search(len(m.list), func(i int) bool { return m.list[i].offset >= offset })
}

// Check returns exactly what the package's Check returns for next.
func (t *Tracker) Check(next []byte) error {
	prefix := commonPrefix(t.text, next)
	if prefix > 0 && prefix == len(next) && prefix == len(t.text) {
		return nil
	}
	if !t.scanChangedText(next, prefix) {
		// Keep the old text and its marks, and let the plain Check produce the error message.
		return Check(next)
	}
	t.text = append(t.text[:prefix], next[prefix:]...)
	t.old, t.fresh = t.fresh, t.old
	return nil
}

func (t *Tracker) scanChangedText(next []byte, prefix int) bool {
	if t.stride == 0 {
		t.stride = defaultStride
	}
	s := newScanner(next)
	defer s.release()
	s.tracker, s.notifyAt = t, 0
	t.fresh.clear()
	t.shifts = [2]int{0, len(next) - len(t.text)}
	t.nextMarkAt = t.stride
	known := t.old.indexAtOrAfter(prefix + 1) // marks within the prefix
	if known == 0 {
		return s.scanDocument()
	}
	s.frames = append(s.frames, t.old.framesOf(0)...)
	t.reuseMarks(s, 0, known, 0)
	return s.scanFromState(s.scanAfterComma())
}

// handleComma is called by the scanner after a comma. It may advance the scanner to just after a later comma. It
// returns true if the rest of the text is known to be canonical.
func (t *Tracker) handleComma(s *scanner) bool {
	root := len(s.frames) == 1 && len(t.fresh.roots) < maxRoots
	if s.pos < s.notifyAt && !root {
		return false
	}
	if root {
		t.guessOffsetFromOldText(s)
	}
	for _, shift := range t.shifts {
		i := t.old.indexAtOrAfter(s.pos - shift)
		if i == len(t.old.list) || t.old.list[i].offset != s.pos-shift {
			continue
		}
		if moved, whole := t.skipMatching(s, i); moved {
			return whole
		}
	}
	if s.pos >= t.nextMarkAt || root {
		t.fresh.add(s.pos, s.frames)
		t.nextMarkAt = s.pos + t.stride
	}
	t.scheduleNextCallback(s)
	return false
}

// scheduleNextCallback tells the scanner the next offset at which a new mark is due or an old mark may apply.
func (t *Tracker) scheduleNextCallback(s *scanner) {
	s.notifyAt = t.nextMarkAt
	for _, shift := range t.shifts {
		if i := t.old.indexAtOrAfter(s.pos - shift + 1); i < len(t.old.list) {
			s.notifyAt = min(s.notifyAt, t.old.list[i].offset+shift)
		}
	}
}

// guessOffsetFromOldText looks for the top-level member of the old text that starts like the one at the scanner's position,
// and records the distance between them in t.shifts.
func (t *Tracker) guessOffsetFromOldText(s *scanner) {
	rest := s.src[s.pos:]
	for _, i := range t.old.roots {
		old := t.text[t.old.list[i].offset:]
		if len(rest) < minAlignmentBytes || len(old) < minAlignmentBytes {
			continue
		}
		if string(rest[:minAlignmentBytes]) == string(old[:minAlignmentBytes]) {
			t.shifts[0] = s.pos - t.old.list[i].offset
			return
		}
	}
}

// skipMatching compares the old text from mark i with the new text from the scanner's position. If the scanner's
// state equals the mark's, it advances the scanner to the last old mark in the matching range. whole means that
// the rest of both texts is equal.
func (t *Tracker) skipMatching(s *scanner, i int) (moved, whole bool) {
	if !t.sameFrames(s, t.old.framesOf(i)) {
		return false, false
	}
	offset := t.old.list[i].offset
	old, rest := t.text[offset:], s.src[s.pos:]
	length := commonPrefix(old, rest)
	if length == len(old) && length == len(rest) {
		t.reuseMarks(s, i, len(t.old.list), s.pos-offset)
		return true, true
	}
	end := t.old.indexAtOrAfter(offset + length + 1)
	if end <= i+1 {
		return false, false
	}
	t.reuseMarks(s, i, end, s.pos-offset)
	return true, false
}

// sameFrames reports whether the scanner is inside the same containers, each at the same key, as in the saved
// frames.
func (t *Tracker) sameFrames(s *scanner, then []frame) bool {
	if len(s.frames) != len(then) {
		return false
	}
	for k, f := range s.frames {
		g := then[k]
		if f.object != g.object {
			return false
		}
		if f.object && string(s.src[f.key:f.end]) != string(t.text[g.key:g.end]) {
			return false
		}
	}
	return true
}

// reuseMarks copies the old marks in [i, end) to the new text, adding shift to their offsets, and advances the
// scanner to the last one. Keys that start before mark i are taken from the scanner's frames; later keys are
// shifted.
func (t *Tracker) reuseMarks(s *scanner, i, end, shift int) {
	offset := t.old.list[i].offset
	for ; i < end; i++ {
		from := len(t.fresh.frames)
		t.fresh.add(t.old.list[i].offset+shift, t.old.framesOf(i))
		for k, f := range t.fresh.frames[from:] {
			switch {
			case f.key >= offset:
				t.fresh.frames[from+k].key += shift
				t.fresh.frames[from+k].end += shift
			case f.key >= 0:
				t.fresh.frames[from+k] = s.frames[k]
			}
		}
	}
	last := len(t.fresh.list) - 1
	s.pos = t.fresh.list[last].offset
	s.frames = append(s.frames[:0], t.fresh.framesOf(last)...)
	t.nextMarkAt = s.pos + t.stride
	t.scheduleNextCallback(s)
}
