package auth

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/certtest"
)

// fixedIdentity is a method that admits every client with the same identity.
type fixedIdentity Identity

func (f fixedIdentity) Authenticate(*Request) (Identity, Result) { return Identity(f), Allowed }

// A connection with a password and a certificate ends when either of them does.
func TestPasswordAndCertificate(t *testing.T) {
	ca := certtest.Root(t, "plant")
	r := verifiedBy(ca, ca.Issue("device"))
	r.HasUsername, r.Username, r.HasPassword, r.Password = true, "pump", true, []byte("pencil")
	for name, end := range map[string]func(*Trust, *PasswordFile){
		"the CA":   func(trust *Trust, _ *PasswordFile) { trust.SetCAs(nil) },
		"the user": func(_ *Trust, f *PasswordFile) { f.Reload(&Passwords{}) },
	} {
		trust, file := NewTrust(), fileWith(t, pencil)
		trust.SetCAs([]*x509.Certificate{ca.Certificate})
		plain, _ := trust.Wrap(file).Authenticate(r)
		_, byScram, _ := scramLogin(t, trust.Wrap(file).(Exchanger), r, "pump", "pencil", "")
		if !plain.StillValid() || !byScram.StillValid() {
			t.Fatal("the identity is invalid from the start")
		}

		end(trust, file)
		if plain.StillValid() || byScram.StillValid() {
			t.Errorf("without %s, StillValid is %t, and %t with SCRAM", name, plain.StillValid(), byScram.StillValid())
		}
	}
}

func TestEarliestExpiryEndsTheConnection(t *testing.T) {
	ca := certtest.Root(t, "plant", certtest.DaysLeft(10, 100))
	r := verifiedBy(ca, ca.Issue("device")) // outlives its CA
	sooner, later := ca.NotAfter.Add(-time.Hour), ca.NotAfter.Add(time.Hour)
	for token, want := range map[time.Time]time.Time{{}: ca.NotAfter, sooner: sooner, later: ca.NotAfter} {
		if who, _ := NewTrust().Wrap(fixedIdentity{Expires: token}).Authenticate(r); !who.Expires.Equal(want) {
			t.Errorf("with a token until %v, the identity expires at %v, want %v", token, who.Expires, want)
		}
	}
}

// A listener may make client certificates optional.
func TestTLSWithoutCertificateIsNotTied(t *testing.T) {
	end := time.Now().Add(time.Hour)
	who, _ := NewTrust().Wrap(fixedIdentity{Expires: end}).Authenticate(&Request{TLS: &tls.ConnectionState{}})
	if who.StillValid != nil || !who.Expires.Equal(end) {
		t.Errorf("%+v", who)
	}
}

func TestNewTrustRefusesEveryCertificate(t *testing.T) {
	ca := certtest.Root(t, "plant")
	if err := NewTrust().VerifyConnection(*verifiedBy(ca, ca.Issue("device")).TLS); !errors.Is(err, ErrUntrusted) {
		t.Error(err)
	}
}
