package markdown

// applyImportRules marks a listing's rows if f.FirstRules is set. This tool's first release stored no
// assumed task class, and inferred an archived row's role only from an agent's task class. A migration
// that it began has recorded such a head, so the same files must keep producing it.
func (f Files) applyImportRules(l *Listing) *Listing {
	if !f.FirstRules || l == nil {
		return l
	}
	first := *l // copy, because listings are shared
	first.Rows = make([]*Row, len(l.Rows))
	for i, row := range l.Rows {
		first.Rows[i] = new(*row)
		first.Rows[i].firstRules = true
	}
	return &first
}
