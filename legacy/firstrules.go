package legacy

// applyImportRules applies the import rules of the files to a listing. The first release of this tool stored
// no assumed task class, and inferred an archived row's role from an agent's class alone. A migration
// that it began has recorded that head, so the same bytes must go on giving it.
func (f Files) applyImportRules(l *Listing) *Listing {
	if !f.FirstRules || l == nil {
		return l
	}
	first := *l // listings are shared
	first.Rows = make([]*Row, len(l.Rows))
	for i, row := range l.Rows {
		first.Rows[i] = new(*row)
		first.Rows[i].firstRules = true
	}
	return &first
}
