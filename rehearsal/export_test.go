package rehearsal

// The external tests replace the stores, the engine and the servers of a rehearsal.
type (
	Config  = settings
	Program = loopXProgram
	Server  = disposableServer
	Servers = serverChooser
)

var RunWithConfig = runWithSettings
