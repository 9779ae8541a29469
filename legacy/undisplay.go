package legacy

import "github.com/loopx-project/loopx-migrate/authority"

// Undisplayed takes a display out of a state file: each section that LoopX's projection or
// Display made becomes again what stood there in before, the file as it was first displayed.
// Everything outside keeps its bytes. A file without a display, and one that cannot be told
// from before, comes back as it is.
func Undisplayed(before, shown []byte) []byte {
	old, now := Parse(before), Parse(shown)
	was, errWas := old.findRegions()
	is, errIs := now.findRegions()
	if errWas != nil || errIs != nil || checkOneSectionPerRole(was) != nil || checkOneSectionPerRole(is) != nil {
		return shown
	}
	texts := map[Role][]byte{}
	for _, s := range old.byteRangesOf(was) {
		texts[s.role] = old.src[s.start:s.end]
	}
	var out []byte
	at := 0
	for i, s := range now.byteRangesOf(is) {
		if is[i].marked {
			out = append(append(out, now.src[at:s.start]...), texts[s.role]...)
			at = s.end
		}
	}
	return append(out, now.src[at:]...)
}

// Unmarked returns a state file without the marks of its displayed sections. LoopX 0.5 writes new Todos behind an end
// marker, and later releases read nothing there.
func Unmarked(state []byte) []byte {
	d := Parse(state)
	regions, err := d.findRegions()
	if err != nil {
		return state // whoever reads the Todos says what is the matter
	}
	var out []byte
	at := 0
	for _, r := range regions {
		for i := r.start + 1; i < r.end; i++ {
			text, l := d.lineText(i), d.lines[i]
			if !hasPrefix(text, regionPrefix) && !hasPrefix(text, watermarkPrefix) {
				continue
			}
			out = append(out, d.src[at:l.start]...)
			at = l.next
			if text == regionMarker(r.role, "end") && i+1 < len(d.lines) && strip(d.lineText(i+1)) != "" {
				at = l.end // a blank line stays between the section and what follows
			}
		}
	}
	return append(out, d.src[at:]...)
}

// Strays are the lines, counted from 1, of Todos that somebody wrote into a displayed state file
// by hand or with LoopX 0.5: the head does not have them, and the file made from it neither.
func Strays(shown, made []byte, head authority.Canonical) []int {
	d, after := Parse(shown), Parse(made)
	listing, err := d.Read(Release051) // it sees more than later releases do
	if err != nil {
		return nil
	}
	written := map[string]bool{}
	for i := range after.lines {
		written[after.lineText(i)] = true
	}
	var strays []int
	for _, row := range rowsNotInHead(listing.Rows, todosOf(head)) {
		if !written[d.lineText(row.Line-1)] {
			strays = append(strays, row.Line)
		}
	}
	return strays
}

// Unknown are the Todos in a state file, by their ids, that the head of a store does not have. LoopX 0.5 heeds no
// fence: it adds them as if the file were the authority, and LoopX's next write of the sections drops them.
func Unknown(state []byte, head authority.Canonical) (ids []string) {
	listing, err := Parse(state).Read(Release051)
	if err != nil {
		return nil
	}
	for _, row := range rowsNotInHead(listing.Rows, todosOf(head)) {
		if !row.Archived && !row.Derived && row.TodoID != "" {
			ids = append(ids, row.TodoID)
		}
	}
	return ids
}
