package auth

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

// Token is the login by a JSON Web Token. The principal is a claim of it; the token's end is the login's.
type Token struct {
	Sources    []KeySource
	InUsername bool    // the token is the user name, not the password
	UserClaim  string  // names the principal
	Claims     []Claim // that have to be as they say
}

// Claim is one that a token must have. ${clientid} and ${username} in Value stand for those of CONNECT.
type Claim struct{ Name, Value string }

// leeway is how far clocks may be apart.
const leeway = 30 * time.Second

// Authenticate implements Authenticator. Who gives something else than a token is not known; a token decides.
func (t *Token) Authenticate(r *Request) (Identity, Result) {
	text := string(r.Password)
	if t.InUsername {
		text = r.Username
	}
	text = strings.TrimSpace(text) // a token that was read from a file often ends with a newline
	claims := jwt.MapClaims{}
	token, _, err := jwt.NewParser(jwt.WithJSONNumber()).ParseUnverified(text, claims)
	switch {
	case errors.Is(err, jwt.ErrTokenMalformed):
		return Identity{Fault: errors.New("no token")}, NotKnown
	case err != nil:
		return Identity{Fault: err}, BadToken
	case token.Header["crit"] != nil: // an extension that must be understood
		return Identity{Fault: errors.New("the token has the header crit, which is not understood")}, BadToken
	}
	k, err := t.verify(token)
	switch {
	case errors.Is(err, errNoKeys):
		return Identity{Fault: err}, KeysAway
	case err != nil:
		return Identity{Fault: err}, BadToken
	}
	if err := jwt.NewValidator(jwt.WithExpirationRequired(), jwt.WithLeeway(leeway)).Validate(claims); err != nil {
		if errors.Is(err, jwt.ErrTokenExpired) {
			return Identity{Fault: err}, TokenExpired
		}
		return Identity{Fault: err}, BadToken
	}
	if err := errors.Join(checkType(token, claims), checkKeyIssuer(k, claims), checkConfirmation(r, claims)); err != nil {
		return Identity{Fault: err}, BadToken
	}
	who, err := t.identify(r, claims)
	if err != nil {
		return Identity{Fault: err}, BadToken
	}
	who.Holds = func() bool { return !k.gone.Load() }
	return who, Allowed
}

var errNoKeys = errors.New("the keys of tokens are not there")

// verify returns the key that has signed the token.
func (t *Token) verify(token *jwt.Token) (*key, error) {
	signed := token.Raw[:strings.LastIndexByte(token.Raw, '.')]
	id, _ := token.Header["kid"].(string)
	method := token.Method.Alg()
	var away error
	for _, s := range t.Sources {
		keys, err := s.Keys(id)
		if err != nil {
			away = fmt.Errorf("%w: %w", errNoKeys, err)
			continue
		}
		for _, k := range keys.all {
			if slices.Contains(k.methods, method) && (id == "" || k.id == "" || id == k.id) && token.Method.Verify(signed, token.Signature, k.value) == nil {
				return k, nil
			}
		}
	}
	if away != nil {
		return nil, away
	}
	return nil, fmt.Errorf("no key fits the signature (alg %s, kid %q)", method, id)
}

// identify reads who the token is about, and sees that it is for this client.
func (t *Token) identify(r *Request, claims jwt.MapClaims) (who Identity, err error) {
	switch name := findClaim(claims, t.UserClaim).(type) {
	case string:
		who.Principal = name
	case json.Number:
		who.Principal = name.String()
	}
	if err := checkName(who.Principal); err != nil {
		return Identity{}, fmt.Errorf("claim %s: %w", t.UserClaim, err)
	}
	for _, c := range t.Claims {
		want, ok := c.wanted(r)
		if !ok || !claimMatches(c.Name, findClaim(claims, c.Name), want) {
			return Identity{}, fmt.Errorf("claim %s is not what jwtClaims wants", c.Name)
		}
	}
	end, err := claims.GetExpirationTime()
	if err != nil {
		return Identity{}, err
	}
	who.Expires = end.Add(leeway)
	who.Rules, err = ParseRules(claims, r, "token of "+who.Principal)
	return who, err
}

// wanted is the value for one client. false: what it is made of is empty.
func (c Claim) wanted(r *Request) (value string, ok bool) {
	if strings.Contains(c.Value, "${username}") && r.Username == "" || strings.Contains(c.Value, "${clientid}") && r.ClientID == "" {
		return "", false
	}
	return strings.NewReplacer("${clientid}", r.ClientID, "${username}", r.Username).Replace(c.Value), true
}
