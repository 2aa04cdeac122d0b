// This script is a separate file so that the page's Content-Security-Policy can forbid inline scripts.
// "Try it out" is disabled for S3, because this page cannot sign requests. It is enabled for the administration API,
// which also accepts a token. The validator is disabled, because it would send the document to another server.
window.addEventListener("load", () => {
  const administers = location.pathname === "/docs/admin";
  SwaggerUIBundle({
    url: administers ? "/docs/admin.json" : "/openapi.json",
    dom_id: "#api",
    deepLinking: true,
    docExpansion: "none",
    supportedSubmitMethods: administers ? ["get", "post", "put", "patch", "delete"] : [],
    validatorUrl: null,
  });
});
