package position

import "github.com/loopx-project/loopx-migrate/authority"

const commandRestore = "restore"

// transferRows: a restore or a hand-over is open. The states are those of internal/transfer/record.
func transferRows() []Row {
	return []Row{
		{ID: "restore_interrupted", Name: "restore interrupted",
			Means: "a restore from a backup was interrupted",
			Ways:  "`resume`",
			when:  func(p Position) bool { return p.transfer == "restoring" },
			ways:  func(Position) []Way { return []Way{way(CommandResume, authority.KindSQLite)} }},
		{ID: "hand_over_revived", Name: "handed over, and writable again",
			Means: "the Goal was handed over in a backup, but its store takes writes again; if the file was restored, there are two copies",
			Ways:  "`abort`, accepting the hold",
			when:  func(p Position) bool { return p.transfer == "handed_over" && p.takesWrites() },
			ways: func(p Position) []Way {
				return []Way{way(CommandAbort, p.A.Kind).once("stop the agents here, and make sure that no other machine has the Goal")}
			}},
		{ID: "handed_over", Name: "handed over",
			Means: "the Goal was handed over in a backup, and no longer runs here",
			Ways:  "`restore` the file that hands it back; or `abort`, accepting the hold",
			when:  func(p Position) bool { return p.transfer == "handed_over" },
			ways: func(p Position) []Way {
				return []Way{way(CommandAbort, p.A.Kind).once("make sure that no other machine has the Goal; to move it back from one, use restore")}
			}},
		{ID: "hand_over_interrupted", Name: "hand-over interrupted",
			Means: "a hand-over, or its abort, was interrupted",
			Ways:  "`resume` or `abort`",
			when:  func(p Position) bool { return p.transfer != "" },
			ways: func(p Position) []Way {
				if p.transfer == "taking_back" {
					return []Way{way(CommandResume, p.A.Kind)}
				}
				return []Way{way(CommandResume, ""), way(CommandAbort, p.A.Kind)}
			}},
	}
}

// orRestored is mended for a store that restore can replace.
func (s Spot) orRestored() string {
	if s.served || s.How == HowAway {
		return s.mended()
	}
	return s.mended() + ", or run restore FILE"
}
