package pgstore

import (
	"errors"
	"regexp"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/loopx-project/loopx-migrate/internal/store/login"
)

// operatorObjectPattern matches the functions and tables of operatorGrants, in a message of any language.
var operatorObjectPattern = sync.OnceValue(func() *regexp.Regexp {
	const tables = `loopx_migrate_(identities|outcomes|lost|hosts|quarantine\w*)`
	return regexp.MustCompile(`\b(` + strings.Join(operatorFunctions, "|") + `|` + tables + `)\b`)
})

// explainMissingOperatorRights names the login if the server has denied it what only operators may use. It returns
// any other error unchanged.
func explainMissingOperatorRights(err error, dsn, role string) error {
	said, is := errors.AsType[*pgconn.PgError](err)
	if !is || said.Code != codeNoPrivilege || !operatorObjectPattern().MatchString(said.Message) {
		return err
	}
	if said.Where != "" { // inside a function, the privileges are those of its owner
		return err
	}
	if said.Routine != "aclcheck_error" { // a policy has refused a row, which it also does to an operator
		return err
	}
	return &diagnosedError{err, login.ExplainNotOperator(dsn, role)}
}
