package login

import (
	"cmp"
	"context"
	"os"
	"sync"

	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
)

// Source says where a URL came from, as a noun phrase. It is empty if that is unknown.
type Source string

// The sources of a URL.
const (
	Typed      Source = "the URL on the command line"
	Variable   Source = "the URL in LOOPX_MIGRATE_POSTGRES"
	Configured Source = "the URL in the configuration file"
	Recorded   Source = "the Goal's recorded URL"
	Hook       Source = "the hook's URL"
	Gateway    Source = "the gateway's URL"
	// AgentsDefault is the Goal's recorded URL, where agents use it because they have no other.
	AgentsDefault Source = "the recorded URL"
)

var (
	// sources maps URLs to their Source. A URL travels to the driver as a string, as it does without its password.
	sources sync.Map
	// files maps Configured URLs to the setting that has them.
	files sync.Map
)

// SetSource notes where a URL came from.
func SetSource(url string, source Source) {
	if url != "" {
		sources.Store(url, source)
	}
}

// SetFile notes which file has a Configured URL. setting is a phrase such as "postgres in FILE".
func SetFile(url, setting string) { files.Store(url, setting) }

// NameSource returns the Source of a URL that was given to this process, or a general phrase if that is unknown.
func NameSource(url string) string { return string(cmp.Or(SourceOf(url), "the given URL")) }

// NameSetting returns the flag, variable or file that gave a URL to this process, as the object of a remedy.
func NameSetting(url string) string {
	switch setting, isInFile := files.Load(url); {
	case SourceOf(url) == Typed:
		return "--postgres"
	case SourceOf(url) == Variable:
		return "LOOPX_MIGRATE_POSTGRES"
	case isInFile:
		return setting.(string)
	}
	return "that URL"
}

// SourceOf returns where a URL came from.
func SourceOf(url string) Source {
	stored, _ := sources.Load(url)
	source, _ := stored.(Source)
	return source
}

// ExplainRefusal adds the role and the URL's source to the cause of a failed connection, if the server has refused the
// login. It returns any other cause unchanged.
func ExplainRefusal(ctx context.Context, cause diagnosis.Cause, url, role string) diagnosis.Cause {
	source := SourceOf(url)
	if source == "" {
		return cause
	}
	switch {
	case cause.IsWrongPassword() && Restrict(ctx, url).IsPasswordWithheld:
		cause.Remedy = useOperatorsURL + ", since PGPASSWORD goes only to the servers that this command names"
	case cause.IsWrongPassword():
		cause.Remedy = advisePassword(url, source)
	}
	return cause.ForLogin("the role " + role + " of " + string(source))
}

const useOperatorsURL = "put an operator's URL, with its password, into LOOPX_MIGRATE_POSTGRES"

// ExplainNotOperator returns the cause for a role that has logged in, but lacks an operator's privileges. It advises
// another URL first, because the role is usually that of the agents, who must not get them.
func ExplainNotOperator(url, role string) diagnosis.Cause {
	who := "the role " + role
	source := SourceOf(url)
	if source != "" {
		who += " of " + string(source)
	}
	remedy := useOperatorsURL
	if source == Typed { // it takes precedence over the variable
		remedy = "give an operator's URL in its place, with the password in PGPASSWORD"
	}
	return diagnosis.NotOperator(who,
		remedy+". Only if no agent uses this role, the owner of the tables can instead run pg install with it as --operator-role")
}

// The remedies for agents that are refused with the recorded URL. Its role is an operator's, unless there is only one.
const (
	UseAgentsURL      = "give the URL of the agents' own role to `loopx-migrate hook --postgres URL --confirm`"
	ChooseAgentsLogin = "if agents have a role of their own, give its URL to `loopx-migrate hook --postgres URL --confirm`; only if one role serves everyone, put its password into ~/.pgpass (mode 0600)"
)

// advisePassword names ~/.pgpass only for the agents' role, since agents can read that file.
func advisePassword(url string, source Source) string {
	hasPassword := pgurl.HasConcealedPassword(url) // it would take precedence over PGPASSWORD
	switch {
	case source == Hook:
		return "put that role's password into ~/.pgpass (mode 0600)"
	case source == Gateway:
		return "check that this is the agents' role, and put its password into the gateway's password file, by default ~/.pgpass"
	case source == AgentsDefault:
		return ChooseAgentsLogin
	case source == Recorded && os.Getenv("PGPASSWORD") != "":
		return "correct or unset PGPASSWORD, or " + useOperatorsURL
	case source == Recorded && os.Getenv("PGPASSFILE") != "":
		return "check the file in PGPASSFILE, or " + useOperatorsURL
	case source == Recorded:
		return useOperatorsURL
	case !hasPassword:
		return "give that role's password in PGPASSWORD"
	case source == Variable:
		return "correct the password in LOOPX_MIGRATE_POSTGRES"
	case source == Configured:
		return "correct the password in the configuration file"
	}
	return "correct the password of the configured URL, which also applies to this one"
}
