//go:build !race

package internal_test

import (
	"regexp"
	"strings"
	"testing"
)

// On Windows, an error never equals one of these constants. Package base/errno has portable ones.
func TestErrorsAreComparedPortably(t *testing.T) {
	const sockets = `CONN\w+|ADDR\w+|AFNOSUPPORT|MFILE`
	const files = `IO|BADMSG|UCLEAN|NOSPC|DQUOT|ROFS|BUSY|TXTBSY|NAMETOOLONG`
	comparison := regexp.MustCompile(`(errors\.Is\([^,]+,|[=!]=|case) syscall\.E(` + sockets + `|` + files + `)\b`)
	for _, f := range sources(t) {
		text := readFile(t, f.name)
		if !strings.Contains(text, "syscall.E") { // much faster than the expression
			continue
		}
		portable := !strings.HasPrefix(text, "//go:build ") && !strings.HasSuffix(f.name, "_linux.go")
		if found := comparison.FindString(text); found != "" && portable && !strings.HasPrefix(f.pkg, "internal/testsupport") {
			t.Errorf("%s: %s is always false on Windows; use package internal/base/errno", f.name, found)
		}
	}
}
