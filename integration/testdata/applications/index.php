<?php // One script serves all paths, as in WordPress. It uses a session and accepts an upload.
session_start();
$_SESSION['visits'] = ($_SESSION['visits'] ?? 0) + 1;
if ($_SERVER['REQUEST_METHOD'] === 'POST') {
    echo $_POST['name'], ' ', hash_file('sha256', $_FILES['file']['tmp_name']);
} else {
    echo $_SERVER['REQUEST_URI'], ' ', $_SESSION['visits'];
}
