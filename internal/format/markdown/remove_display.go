package markdown

import "github.com/loopx-project/loopx-migrate/authority"

// Undisplayed removes the displayed sections from the state file shown. Each section that LoopX or
// Display rendered gets back its text from before, the file as it was when it was first displayed.
// The rows that RemoveCopies took return to their places, unless the prose of their section was edited.
// Rows that were never imported lose the changes of a formatter.
// A comment keeps indented prose from becoming the text of the Todo above it. Everything else is unchanged.
// It returns shown as it is if the sections of the two files cannot be matched.
func Undisplayed(before, shown []byte) []byte {
	old, now := Parse(before), Parse(shown)
	was, errWas := old.findRegions()
	is, errIs := now.findRegions()
	if errWas != nil || errIs != nil || checkOneSectionPerRole(is) != nil {
		return shown
	}
	addedBesideAlteredHeadings := len(was) == 0 && len(now.findHeadedSections(Later)) > len(is)
	if checkOneSectionPerRole(was) != nil && !addedBesideAlteredHeadings {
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
	out = old.restoreRowsLeftBehind(append(out, now.src[at:]...))
	out = old.restoreCopies(out)
	return old.separateTypedLines(out, now.linesOutside(is))
}

// Unmarked returns a state file without the generated comments of its displayed sections. Otherwise
// LoopX 0.5 would write new Todos after an end marker, where later releases do not read them.
func Unmarked(state []byte) []byte {
	d := Parse(state)
	regions, err := d.findRegions()
	if err != nil {
		return state // reading the Todos reports this error later
	}
	return d.withoutMarkers(regions)
}

func (d *Document) withoutMarkers(regions []section) []byte {
	var out []byte
	at := 0
	for _, r := range regions {
		for i := r.start + 1; i < r.end; i++ {
			text, l := d.lineText(i), d.lines[i]
			if !hasPrefix(text, regionPrefix) && !hasPrefix(text, watermarkPrefix) && !d.isLaterComment(i) {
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

// Strays returns the lines, counted from 1, of the Todos that someone added to the displayed state file
// shown, by hand or with LoopX 0.5. They are neither in the head nor in made, the file built from the
// head.
func Strays(shown, made []byte, head authority.Canonical) []int {
	after := Parse(made)
	d := Parse(after.restoreRowsLeftBehind(shown))
	listing, err := d.Read(Release051) // this grammar sees more than the later one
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

// Unknown returns the ids of the Todos in a state file that a store's head does not have. LoopX 0.5
// ignores the writer fence and adds them as if the file were the authority. They are dropped when LoopX
// next renders the sections.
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
