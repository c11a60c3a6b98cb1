// The web front of the small applications in JavaScript.
//
// `/NAME/NUMBER` calls the handler of that name with the number, and answers with its result as JSON, or with 503.
const http = require("node:http");

const PORT = 8000;

exports.serve = (handlers) => {
  const answer = async (request, response) => {
    const [, name, number] = request.url.split("/");
    try {
      response.end(JSON.stringify((await handlers[name](Number(number))) ?? null));
    } catch (error) {
      console.error(`${request.url} failed: ${error}`);
      response.writeHead(503).end();
    }
  };
  http.createServer(answer).listen(PORT);
};

// Without a listener, Node.js ends the process at the first error that a client emits.
exports.logErrors = (client) => client.on("error", (error) => console.error(`${error}`));
