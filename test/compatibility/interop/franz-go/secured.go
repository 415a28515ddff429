package main

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"os"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// security is the second argument; files are PEM.
type security struct {
	Ca   string `json:"ca"`
	Cert string `json:"cert"`
	Key  string `json:"key"`
	Sasl *login `json:"sasl"`
}

type login struct {
	Mechanism       string `json:"mechanism"`
	Username        string `json:"username"`
	Password        string `json:"password"`
	Token           string `json:"token"`
	DelegationToken bool   `json:"delegationToken"`
}

func secured(text string) ([]kgo.Opt, error) {
	var s security
	if err := json.Unmarshal([]byte(text), &s); err != nil {
		return nil, err
	}
	ca, err := os.ReadFile(s.Ca)
	if err != nil {
		return nil, err
	}
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	if !config.RootCAs.AppendCertsFromPEM(ca) {
		return nil, errors.New(s.Ca + " has no certificate")
	}
	if s.Cert != "" {
		pair, err := tls.LoadX509KeyPair(s.Cert, s.Key)
		if err != nil {
			return nil, err
		}
		config.Certificates = []tls.Certificate{pair}
	}
	options := []kgo.Opt{kgo.DialTLSConfig(config)}
	if s.Sasl == nil {
		return options, nil
	}
	mechanism, err := s.Sasl.mechanism()
	return append(options, kgo.SASL(mechanism)), err
}

func (l *login) mechanism() (sasl.Mechanism, error) {
	byScram := scram.Auth{User: l.Username, Pass: l.Password, IsToken: l.DelegationToken}
	switch l.Mechanism {
	case "PLAIN":
		return plain.Auth{User: l.Username, Pass: l.Password}.AsMechanism(), nil
	case "SCRAM-SHA-256":
		return byScram.AsSha256Mechanism(), nil
	case "SCRAM-SHA-512":
		return byScram.AsSha512Mechanism(), nil
	case "OAUTHBEARER":
		return oauth.Auth{Token: l.Token}.AsMechanism(), nil
	}
	return nil, fmt.Errorf("unknown mechanism %q", l.Mechanism)
}
