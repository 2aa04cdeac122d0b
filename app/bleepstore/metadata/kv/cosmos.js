// A frozen copy of engines/cosmos.js. Plug-ins that derive from the engine of release 0.1.0 read it from this package.
// The stored procedure that makes a commit of the Cosmos DB engine (cosmos.py). What it writes happens together, or not at
// all if it throws. `mark` names a document with the outcome: a request that comes again gets the first one's. With
// `isGivenUp` it only makes sure that the commit cannot happen any more.
//
//   checks   [[id, token or null], …]: null if there must be no such document
//   writes   [document or {id, isGone: true}, …]
function commit(scope, mark, isGivenUp, checks, writes) {
  var context = getContext(), collection = context.getCollection();
  var documents = collection.getAltLink() + "/docs/";

  function accepted(isAccepted) {
    if (!isAccepted) throw new Error("there was no time for all of the commit");
  }

  function read(id, then) {
    accepted(collection.readDocument(documents + id, {}, function (error, found) {
      if (error && error.number !== 404) throw error;
      then(error ? null : found);
    }));
  }

  function end(outcome) {
    var document = {id: mark, s: scope, outcome: outcome, ttl: 3600};
    accepted(collection.createDocument(collection.getSelfLink(), document, {}, function (error) {
      if (error) throw error;
      context.getResponse().setBody(outcome);
    }));
  }

  function write(at) {
    if (at === writes.length) return end("done");
    function next(error) {
      if (error && !(writes[at].isGone && error.number === 404)) throw error;
      write(at + 1);
    }
    if (writes[at].isGone) accepted(collection.deleteDocument(documents + writes[at].id, {}, next));
    else accepted(collection.upsertDocument(collection.getSelfLink(), writes[at], {}, next));
  }

  function check(at) {
    if (at === checks.length) return write(0);
    read(checks[at][0], function (found) {
      if ((found ? found.t : null) === checks[at][1]) check(at + 1);
      else context.getResponse().setBody("conflict");
    });
  }

  read(mark, function (found) {
    if (found) context.getResponse().setBody(found.outcome);
    else if (isGivenUp) end("never");
    else check(0);
  });
}
