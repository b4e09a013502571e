package auth

import (
	"bytes"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha512"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"golang.org/x/crypto/argon2"
	"golang.org/x/crypto/bcrypt"
)

// hash is a parsed password hash. It has one of the formats that mosquitto's tools write:
//
//	$6$salt$sum                           SHA-512 of the password and the salt, once
//	$7$iterations$salt$sum                PBKDF2 with HMAC-SHA-512
//	$argon2id$v=19$m=KiB,t=n,p=n$salt$sum argon2id, Base64 without padding
//
// or the format that HashScram writes. parseFileHash and parseUserHash each accept some more.
type hash struct {
	kind       hashKind
	iterations int    // pbkdf2Hash, goAuthHash and scramHash only
	memory     uint32 // argonHash only, in KiB
	time       uint32 // argonHash only
	threads    uint8  // argonHash only
	salt, sum  []byte
	serverKey  []byte   // scramHash only
	salts      [][]byte // goAuthHash only: what the text of the salt can mean
	isSHA256   bool     // goAuthHash only
}

type hashKind byte

const (
	shaHash hashKind = iota
	pbkdf2Hash
	argonHash
	scramHash // sum is the StoredKey
	sha256Hash
	bcryptHash // sum is the whole text
	goAuthHash
)

// These limits cap one password check at about a second of CPU time and 256 MiB, so that a mistake
// in the password file cannot stall the broker.
const (
	maxIterations = 1_000_000
	maxMemory     = 256 << 10 // KiB
	maxTime       = 16
	maxThreads    = 16
	minSalt       = 8
	maxSalt       = 64
	minSum        = 16 // for argon2id and go-auth; the sums of $6$ and $7$ are always 64 bytes
	maxSum        = 64
)

// HashPassword returns the hash part of a name:hash line in a password file. It uses PBKDF2, which
// mosquitto 2.0 and later can also read. 10,000 iterations take about 15 ms of CPU time.
func HashPassword(password string, iterations int) (string, error) {
	if iterations < 1 || iterations > maxIterations {
		return "", fmt.Errorf("%d iterations: want 1 to %d", iterations, maxIterations)
	}
	const saltSize = 12 // the only size that mosquitto 2.0 accepts
	h := hash{kind: pbkdf2Hash, iterations: iterations, salt: make([]byte, saltSize)}
	_, _ = rand.Read(h.salt) // never fails
	sum, err := h.compute([]byte(password), sha512.Size)
	if err != nil {
		return "", err
	}
	b64 := base64.StdEncoding.EncodeToString
	return fmt.Sprintf("$7$%d$%s$%s", h.iterations, b64(h.salt), b64(sum)), nil
}

// readings returns the passwords that a client may mean by the bytes that it has sent, the most
// likely one first.
//
// mosquitto ends a password at its first zero byte, and some firmware relies on that by sending its
// whole buffer. Our own tools hash all bytes, so a password that was set with a zero byte in it
// is still required in full.
func (h *hash) readings(sent []byte) [][]byte {
	text, _, hasZero := bytes.Cut(sent, []byte{0})
	isFromMosquitto := h.kind == shaHash || h.kind == pbkdf2Hash || h.kind == argonHash || h.kind == goAuthHash
	if hasZero && isFromMosquitto { // without a zero byte, the same password would be hashed twice
		return [][]byte{text, sent}
	}
	return [][]byte{sent}
}

// matches reports whether h is the hash of password.
func (h *hash) matches(password []byte) bool {
	switch h.kind {
	case sha256Hash:
		return h.matchesSHA256(password)
	case bcryptHash:
		return bcrypt.CompareHashAndPassword(h.sum, password) == nil
	case goAuthHash:
		return h.matchesGoAuth(password)
	}
	sum, err := h.compute(password, len(h.sum))
	return err == nil && subtle.ConstantTimeCompare(sum, h.sum) == 1
}

func (h *hash) compute(password []byte, length int) ([]byte, error) {
	switch h.kind {
	case shaHash:
		d := sha512.New()
		d.Write(password)
		d.Write(h.salt)
		return d.Sum(nil), nil
	case pbkdf2Hash:
		return pbkdf2.Key(sha512.New, string(password), h.salt, h.iterations, length)
	case scramHash:
		keys, err := scramKeys(password, h.salt, h.iterations)
		return keys.StoredKey, err
	}
	return argon2.IDKey(password, h.salt, h.time, h.memory, h.threads, uint32(length)), nil
}

var (
	errNotHashed = errors.New(
		"the password is not hashed: hash the whole file with mosquitto_passwd -U FILE, " +
			"or set a new password with rocketmqtt passwd FILE USER")
	errMalformed = errors.New("the hash is malformed")
)

// parseHash parses the formats that both a password file and a UserList may contain.
func parseHash(s string) (*hash, error) {
	parts := strings.Split(s, "$")
	switch {
	case strings.HasPrefix(s, "$6$") && len(parts) == 4:
		return withSum(&hash{kind: shaHash}, base64.StdEncoding, parts[2:], sha512.Size)
	case strings.HasPrefix(s, "$7$") && len(parts) == 5:
		n, err := strconv.Atoi(parts[2])
		if err != nil || n < 1 {
			return nil, errMalformed
		}
		if n > maxIterations {
			return nil, tooManyIterations(n)
		}
		return withSum(&hash{kind: pbkdf2Hash, iterations: n}, base64.StdEncoding, parts[3:], sha512.Size)
	case strings.HasPrefix(s, "$argon2id$") && len(parts) == 6:
		return parseArgon(parts)
	case strings.HasPrefix(s, ScramSHA256+"$"):
		return parseScram(s)
	case strings.HasPrefix(s, "$6$"), strings.HasPrefix(s, "$7$"), strings.HasPrefix(s, "$argon2id$"):
		return nil, errMalformed
	case LooksHashed(s):
		return nil, errors.New("unsupported hash format: set a new password with rocketmqtt passwd FILE USER")
	}
	return nil, errNotHashed
}

// hashShape matches the hashes that name their scheme. A hash may follow a colon, which can be part
// of a user name, or the mark of a locked account.
var hashShape = regexp.MustCompile(`(?i)(^|:)[\s!*"']*(` + strings.Join([]string{
	`\$(\d[a-z]?|g?y|apr1|argon2\w*|scrypt|pbkdf2[\w-]*)\$`, // crypt(3) and PHC, even if truncated
	`\$[\w,=-]+\$\S{22,}`, // other schemes in that notation
	`(pbkdf2|[bs]crypt|argon2|scram-sha|sha\d+|md5)[\w:-]*\$\S*\$`, // go-auth, Django, PostgreSQL
	`\{[\w-]*(sha|md5|crypt|pbkdf2|argon2)[\w.-]*\}\S`,             // LDAP, htpasswd, Spring
}, "|") + `)`)

// LooksHashed reports whether s has the shape of a password hash, which may be damaged or of an
// unsupported kind. A bare digest does not count, because generated passwords look the same.
func LooksHashed(s string) bool { return hashShape.MatchString(s) }

func tooManyIterations(n int) error {
	return fmt.Errorf("the hash uses %d iterations, but the maximum is %d", n, maxIterations)
}

func parseArgon(parts []string) (*hash, error) {
	h := &hash{kind: argonHash}
	if parts[2] != "v=19" {
		return nil, errors.New("unsupported argon2id version: only v=19 is supported")
	}
	cost := strings.Split(parts[3], ",")
	if len(cost) != 3 {
		return nil, errMalformed
	}
	var n [3]uint64
	for i, name := range []string{"m=", "t=", "p="} {
		digits, ok := strings.CutPrefix(cost[i], name)
		v, err := strconv.ParseUint(digits, 10, 32)
		if !ok || err != nil || v < 1 {
			return nil, errMalformed
		}
		n[i] = v
	}
	if n[0] > maxMemory || n[1] > maxTime || n[2] > maxThreads {
		return nil, fmt.Errorf("the hash uses %s, but the maximum is m=%d,t=%d,p=%d", parts[3], maxMemory, maxTime, maxThreads)
	}
	h.memory, h.time, h.threads = uint32(n[0]), uint32(n[1]), uint8(n[2])
	return withSum(h, base64.RawStdEncoding, parts[4:], 0)
}

// withSum decodes the salt and the sum into h. length is the required size of the sum in bytes, or
// 0 if it may vary.
func withSum(h *hash, b64 *base64.Encoding, parts []string, length int) (*hash, error) {
	salt, err := b64.Strict().DecodeString(parts[0])
	if err != nil || len(salt) < minSalt || len(salt) > maxSalt {
		return nil, errMalformed
	}

	// Only as many bytes are compared as the sum has, so a short one would match wrong passwords.
	sum, err := b64.Strict().DecodeString(parts[1])
	hasRequiredSize := length == 0 || len(sum) == length
	if err != nil || !hasRequiredSize || len(sum) < minSum || len(sum) > maxSum {
		return nil, errMalformed
	}

	h.salt, h.sum = salt, sum
	return h, nil
}
