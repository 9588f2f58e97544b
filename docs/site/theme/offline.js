// Makes the search work in a site that is opened as files. There a browser fetches neither the index nor the worker, but it loads scripts.
function searchWithoutServer(index, workerSource) {
    const RealWorker = Worker;
    window.__search = {index: Promise.resolve(index)};
    window.Worker = function () { return new RealWorker(URL.createObjectURL(new Blob([workerSource], {type: 'text/javascript'}))); };
}
if (location.protocol === 'file:')
    document.write(`<script src="${new URL('search/for-files.js', document.currentScript.src)}"></script>`);
