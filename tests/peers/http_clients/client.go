// Sends requests with Go's net/http, as __init__.py describes. The optional argument is a certificate to trust.
package main

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"strings"
)

func main() {
	if len(os.Args) > 1 {
		authorities := x509.NewCertPool()
		authorities.AppendCertsFromPEM(must(os.ReadFile(os.Args[1])))
		http.DefaultTransport.(*http.Transport).TLSClientConfig = &tls.Config{RootCAs: authorities}
	}
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		go send(strings.Split(input.Text(), "\t"))
	}
}

func send(fields []string) {
	method, url, bodyFile, outputFile := fields[0], fields[1], fields[2], fields[3]
	var body io.Reader
	if bodyFile != "" {
		body = bytes.NewReader(must(os.ReadFile(bodyFile)))
	}
	request := must(http.NewRequest(method, url, body))
	for _, header := range fields[4:] {
		name, value, _ := strings.Cut(header, ":")
		request.Header.Set(name, value)
	}
	response := must(http.DefaultClient.Do(request))
	defer response.Body.Close()
	output := must(os.Create(outputFile))
	defer output.Close()
	must(io.Copy(output, response.Body))
	fmt.Printf("%s\t%d\t%s\t%s\n", outputFile, response.StatusCode, response.Header.Get("ETag"), response.Header.Get("Content-Length"))
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
