package wording

import "regexp"

// stepWordings rewrites steps of plans, whose own text cannot change, because it enters their digests. A step without a
// new text is one that every run of its command takes, and that helps no decision.
var stepWordings = []struct{ step, text string }{
	{`^write the Goal's \w+, files and settings to the file, and read it back$`, ""},
	{`^write every transaction as one line of an archive.*`, "write the history alone to an archive"},
	{`^verify the copy in full and compare the logical digests$`, ""},
	{`^the authority, its fences and the manifest are not changed$`, ""},
	{`^record the hand-over, and only then give the file its name$`, ""},
	{`^copy the history to a new SQLite store and verify the copy$`, ""},
	{`^write the Goal's files and its registry entry$`, ""},
	{`^select the new store, and check the Goal with LoopX$`, ""},
	{`^remove the Goal from LoopX's registries on this host$`, ""},
	{`^ask the service to end this host's access, and delete the token$`, ""},
	{`^from then on (.*)`, "$1"},
	{`^(move this host's) \w+ (store, which has no Todos, to) .*`, "$1 $2 the quarantine"},
	{`^(render the Todo sections) of the state file at cursor \d+; the sections (are .*)`, "$1, which $2"},
	{`^keep the state file as it is now in .*`, "keep a copy of the file as it is now"},
}

// Step returns a plan's step as a preview without --details shows it, or "" if that leaves it out.
func Step(effect string) string {
	for _, w := range stepWordings {
		if pattern := regexp.MustCompile(w.step); pattern.MatchString(effect) {
			return pattern.ReplaceAllString(effect, w.text)
		}
	}
	return effect
}
