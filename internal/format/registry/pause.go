package registry

// RetiredPause names the member with which an entry says in an earlier form whether its Goal is stopped, or returns "".
func RetiredPause(entry Object) string {
	if status := entry.Text("status"); status == "paused" || status == "stopped" {
		return "the status " + status
	}
	if entry.Get("activation_state") != nil {
		return "the key activation_state"
	}
	return ""
}
