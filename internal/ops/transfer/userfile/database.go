package userfile

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// This file holds the spellings of databases and their clients. Taken as text, they would import
// without an error, and then lock a user out or give it a password that anyone can guess.

// isNull reports whether text is how a database client prints a missing value.
func isNull(text string) bool {
	switch text {
	case "NULL", `\N`, "null", "(NULL)", "(null)", "[NULL]", "<null>", "(nil)":
		return true
	}
	return false
}

var (
	// PostgreSQL's bytea begins with \x, and each pass through COPY doubles the backslash.
	hexBytes = regexp.MustCompile(`^(?:\\+x((?:[[:xdigit:]]{2})*)|[Xx]'((?:[[:xdigit:]]{2})*)')$`)
	// MySQL's JSON functions write bytes like this.
	base64Bytes = regexp.MustCompile(`^base64:type\d+:([\w+/=\n]*)$`)

	// The clients of SQL databases draw these lines around a table, and count its rows below it.
	tableFrame = regexp.MustCompile(`^\s*([-+|]*---[-+|]*|\(\d+ rows?\)|\d+ rows? in set.*)\s*$`)
)

func isTableFrame(line string) bool {
	return (strings.Contains(line, "---") || strings.Contains(line, " row")) && tableFrame.MatchString(line)
}

// decodeBytes returns the content of a binary column, if text is unmistakably one.
func decodeBytes(text string) (content []byte, ok bool) {
	if !strings.ContainsAny(text, `\':`) { // this saves two searches in nearly every cell
		return nil, false
	}
	if m := hexBytes.FindStringSubmatch(text); m != nil {
		content, err := hex.DecodeString(m[1] + m[2])
		return content, err == nil
	}
	if m := base64Bytes.FindStringSubmatch(text); m != nil {
		content, err := base64.StdEncoding.DecodeString(m[1])
		return content, err == nil
	}
	return nil, false
}

// isHexNumber reports whether text is how MySQL prints bytes. But 0xC0FFEE can also be just text.
func isHexNumber(text string) bool {
	digits, found := strings.CutPrefix(text, "0x")
	return found && len(digits)%2 == 0 && isHex(digits)
}

// decodeHashBytes is decodeBytes for a value that is never a hexadecimal number.
func decodeHashBytes(text string) (content []byte, ok bool) {
	if isHexNumber(text) {
		text = `\x` + text[len("0x"):]
	}
	return decodeBytes(text)
}

// decodeHash returns the text of a hash. A binary column holds either that text or a raw digest.
func decodeHash(text string) string {
	content, isBinary := decodeHashBytes(text)
	switch {
	case !isBinary:
		return text
	case looksHashed(string(content)):
		return string(content)
	}
	return hex.EncodeToString(content)
}

// decodeSalt returns the bytes of a salt. hash is the row's hash as it is written.
func decodeSalt(text, hash string) ([]byte, error) {
	decode := decodeBytes
	switch {
	case isHexNumber(hash):
		decode = decodeHashBytes
	case isHexNumber(text):
		return nil, errors.New(`the salt begins with 0x, so it may be text or binary: export it as \x and its bytes in hexadecimal`)
	case isNull(text):
		return nil, errors.New("the salt is a quoted NULL, so it may be text or missing: export a missing salt as an empty value")
	}
	if content, ok := decode(text); ok {
		return content, nil
	}
	return []byte(text), nil
}

// checkSpelling refuses a value that stands for another one, which cannot be recovered.
func checkSpelling(f field, text string) error {
	_, isBinary := decodeBytes(text)
	switch {
	case f == passwordField && isNull(text):
		return errors.New("the password is a quoted NULL: leave the user out, or rename password to plain_password if that is its password")
	case isBinary && (f == nameField || f == passwordField):
		return fmt.Errorf("the %v is from a binary column: export it as text, or name the column password_hash if it holds hashes", f)
	case (text == "BLOB" || strings.HasPrefix(text, "[BLOB")) && f != nameField && f != plainField:
		return fmt.Errorf(`the export has left out the binary %v: export it as \x and its bytes in hexadecimal`, f)
	}
	return nil
}

// mayBeEscaped reports whether text has the backslash escapes of the mysql client, INTO OUTFILE or
// COPY. Only a salt is likely to contain a control character, so CORP\tom is just a name.
func mayBeEscaped(f field, text string) bool {
	if !strings.Contains(text, `\`) || hexBytes.MatchString(text) {
		return false
	}
	escapes := []string{`\\`}
	if f == saltField {
		escapes = append(escapes, `\t`, `\n`, `\r`, `\0`, `\b`, `\f`, `\v`)
	}
	for _, escape := range escapes {
		text = strings.ReplaceAll(text, escape, "")
	}
	return !strings.Contains(text, `\`)
}

// fromExtendedJSON returns the text of a number or of binary data that mongoexport has wrapped in
// an object, or "".
func fromExtendedJSON(value []byte) string {
	var v struct {
		Int    string          `json:"$numberInt"`
		Long   string          `json:"$numberLong"`
		Binary json.RawMessage `json:"$binary"`
	}
	if json.Unmarshal(value, &v) != nil {
		return ""
	}
	if v.Binary == nil {
		return v.Int + v.Long
	}
	var binary struct{ Base64 []byte }
	var into any = &binary
	if !bytes.HasPrefix(v.Binary, []byte("{")) { // before MongoDB 4.2
		into = &binary.Base64
	}
	if json.Unmarshal(v.Binary, into) != nil {
		return ""
	}
	return `\x` + hex.EncodeToString(binary.Base64)
}

var (
	sqlDump = regexp.MustCompile(
		`(?i)\A(--\s.*\b(mysql|mariadb|sql|database) dump|--\s+--\s.*database dump|/\*M?!\d|(insert into|(create|drop) table|pragma) )`)
	phpMyAdminJSON = regexp.MustCompile(`\A\s*\[\s*\{\s*"type"\s*:\s*"header"`)
	redisReply     = regexp.MustCompile(`\A(1[)#] )?"?(password|password_hash|salt|is_superuser)"?( =>|\r?\n)`)
	verticalTable  = regexp.MustCompile(`\A(\*+ 1\. row \*|-\[ RECORD 1 \])`)
	redisSnapshot  = regexp.MustCompile(`\AREDIS\d{4}`)
)

// describeDatabaseFile names a file of a database that has no rows to read, or returns "".
func describeDatabaseFile(start []byte) string {
	const remedy = ": export the users as CSV with column names, or as JSON, as docs/reference/user-files.md shows"
	switch {
	case hasPrefix(start, "SQLite format 3\x00"):
		return "an SQLite database" + remedy
	case hasPrefix(start, "PGDMP"), sqlDump.Match(start):
		return "an SQL dump" + remedy
	case hasPrefix(start, "<?xml"):
		return "XML" + remedy
	case verticalTable.Match(start):
		return "a table with one line for each column" + remedy
	case redisSnapshot.Match(start):
		return "a Redis snapshot" + remedy
	case redisReply.Match(start):
		return "a list of values without user names, as from Redis" + remedy
	case phpMyAdminJSON.Match(start):
		return "phpMyAdmin's JSON, which wraps the rows: export the table as CSV with column names"
	}
	return ""
}
