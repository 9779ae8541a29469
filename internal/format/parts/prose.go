package parts

import "strings"

// SectionReach classifies a section of the state file by the text of its "## " heading. LoopX writes Next Action
// and Progress Ledger on each host, so a host copies them only once, when it joins. The Todo sections are not
// classified here: each host renders them from the store.
func SectionReach(heading string) Reach {
	switch strings.ToLower(strings.TrimSpace(heading)) {
	case "next action", "progress ledger":
		return Travels
	}
	return Follows
}

// FrontMatterReach classifies a key of the state file's front matter.
func FrontMatterReach(key string) Reach {
	if strings.TrimSpace(key) == "updated_at" {
		return Travels
	}
	return Follows
}
