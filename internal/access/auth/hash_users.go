package auth

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/crypto/bcrypt"
)

// A UserList may contain the hashes that parseHash accepts, and two more kinds:
//
//	$sha256$salt$sum  SHA-256 of the password and an optional salt, Base64 without padding
//	$2b$cost$...      bcrypt, also with $2a$ and $2y$

const (
	sha256Prefix  = "$sha256$"
	generatedSum  = 16 // bytes; a longer sum would be stronger than the password
	maxBcryptCost = 14 // about a second
	bcryptKeySize = 72 // bytes
)

var bcryptShape = regexp.MustCompile(`^\$2[aby]\$\d\d\$[./A-Za-z0-9]{53}$`)

// GeneratePassword returns a random password of 130 bits, and its hash. Such a password cannot be
// guessed however fast the hash is, so it needs neither iterations nor a salt.
func GeneratePassword() (password, hash string) {
	password = rand.Text()
	sum := sha256.Sum256([]byte(password))
	return password, SaltedSHA256(nil, sum[:generatedSum])
}

// SaltedSHA256 formats a hash of EMQX. The salt may precede or follow the password, because EMQX's
// files do not say which.
func SaltedSHA256(salt, sum []byte) string {
	b64 := base64.RawStdEncoding.EncodeToString
	return sha256Prefix + b64(salt) + "$" + b64(sum)
}

func (h *hash) matchesSHA256(password []byte) bool {
	front, behind := sha256.Sum256(slices.Concat(h.salt, password)), sha256.Sum256(slices.Concat(password, h.salt))
	return subtle.ConstantTimeCompare(front[:len(h.sum)], h.sum)|subtle.ConstantTimeCompare(behind[:len(h.sum)], h.sum) == 1
}

// isCheap reports whether checking h costs less than the rest of a CONNECT, so that it needs
// neither a queue nor a cache.
func (h *hash) isCheap() bool {
	const mosquittoIterations = 101
	return h.kind == sha256Hash || h.kind == shaHash || (h.kind == pbkdf2Hash && h.iterations <= mosquittoIterations)
}

// CheckUserHash returns an error unless a UserList may contain text. The error does not quote it.
func CheckUserHash(text string) error {
	_, err := parseUserHash(text)
	return err
}

// MatchesUserHash reports whether text is certainly a hash of this very password, and not only of
// one that a login cannot tell from it.
func MatchesUserHash(text string, password []byte) bool {
	h, err := parseUserHash(text)
	if err != nil {
		return false
	}
	// bcrypt appends a zero byte, and then cuts or repeats the result to fill its key.
	if h.kind == bcryptHash && (len(password) >= bcryptKeySize || bytes.IndexByte(password, 0) >= 0) {
		return false
	}
	return h.matches(password)
}

// TiedClientID returns the client ID that TieToClientID has appended to a hash, or "".
func TiedClientID(text string) string {
	_, id, _ := cutClientID(text)
	return id
}

func cutClientID(text string) (hashText, clientID string, err error) {
	hashText, quoted, tied := strings.Cut(text, clientIDOption)
	clientID, _ = strconv.Unquote(quoted)
	if tied && clientID == "" {
		err = errors.New(`want a client ID in double quotes: clientid="pump-7"`)
	}
	return hashText, clientID, err
}

func parseUserHash(text string) (*hash, error) {
	switch text, _, err := cutClientID(text); {
	case err != nil:
		return nil, err
	case strings.HasPrefix(text, sha256Prefix):
		return parseSHA256(text)
	case strings.HasPrefix(text, "$2"):
		return parseBcrypt(text)
	case IsGoAuthHash(text):
		return nil, errGoAuthInList
	default:
		return parseHash(text)
	}
}

func parseSHA256(text string) (*hash, error) {
	saltText, sumText, _ := strings.Cut(text[len(sha256Prefix):], "$")
	salt, badSalt := base64.RawStdEncoding.DecodeString(saltText)
	sum, badSum := base64.RawStdEncoding.DecodeString(sumText)

	// Only as many bytes are compared as the sum has, so an empty one would match every password.
	isWhole := len(sum) == sha256.Size
	isGenerated := len(sum) == generatedSum && len(salt) == 0
	if badSalt != nil || badSum != nil || (!isWhole && !isGenerated) {
		return nil, errMalformed
	}
	return &hash{kind: sha256Hash, salt: salt, sum: sum}, nil
}

func parseBcrypt(text string) (*hash, error) {
	switch cost, err := bcrypt.Cost([]byte(text)); {
	case err != nil || !bcryptShape.MatchString(text): // package bcrypt ignores trailing text
		return nil, errMalformed
	case cost > maxBcryptCost:
		return nil, fmt.Errorf("the hash has a bcrypt cost of %d, but the maximum is %d", cost, maxBcryptCost)
	}
	return &hash{kind: bcryptHash, sum: []byte(text)}, nil
}
